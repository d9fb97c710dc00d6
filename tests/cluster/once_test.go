package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// wantReply checks that a command's reply or error starts with want.
func wantReply(t *testing.T, c redis.UniversalClient, line, want string) {
	t.Helper()
	reply, err := c.Do(ctx, words(line)...).Result()
	if err != nil {
		reply = err
	}
	if got := fmt.Sprint(reply); !strings.HasPrefix(got, want) {
		t.Errorf("%.100s: got %.200q, want %q", line, got, want)
	}
}

func connectAs(t *testing.T, n *proc.Node, user string, proto int) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: n.RESP, Username: user, Password: "secret", Protocol: proto, PoolSize: 1, ReadTimeout: proc.Timeout})
	t.Cleanup(func() { c.Close() })
	return c
}

// onceOf opens a session and returns its command prefix.
func onceOf(t *testing.T, c redis.UniversalClient) string {
	t.Helper()
	id, err := c.Do(ctx, "RAFT.SESSION").Text()
	proc.Must(t, err)
	return "RAFT.ONCE " + id
}

// A prefixed command is subject to the same rules as the bare command.
func TestOnceKeepsTheRules(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
	n.MustDo("ACL", "SETUSER", "ann", "on", ">secret", "~a*", "+@all", "-del", "-raft.fence")
	admin, ann := n.Client(), connectAs(t, n, "ann", 3)
	once := onceOf(t, ann)
	eventually := func(what, section, want string) {
		t.Helper()
		proc.Eventually(t, proc.Timeout, what, func() error {
			if info := admin.Info(ctx, section).Val(); !strings.Contains(info, want) {
				return fmt.Errorf("unexpected INFO: %s", info)
			}
			return nil
		})
	}

	wantReply(t, ann, once+" 1 MSET a 1 b 2", "NOPERM No permissions to access a key")
	if log := admin.ACLLog(ctx, 1).Val(); len(log) != 1 || log[0].Object != "b" {
		t.Errorf("ACL LOG has %+v", log)
	}
	wantReply(t, ann, once+" 1 DEL a", "NOPERM User ann has no permissions to run the 'del' command")
	wantReply(t, ann, once+" 1 RAFT.FENCE SET a 1", "NOPERM User ann has no permissions to run the 'raft.fence' command")
	wantReply(t, admin, "ACL DRYRUN ann "+once+" 1 DEL a", "User ann has no permissions to run the 'del' command")
	wantReply(t, ann, "RAFT.IDEMPOTENT name SET a 1", "ERR unknown command")

	wantReply(t, admin, "CONFIG SET notify-keyspace-events El", "OK")
	events := admin.Subscribe(ctx, "__keyevent@0__:rpush")
	defer events.Close()
	_, err := events.Receive(ctx)
	proc.Must(t, err)
	popped := make(chan []string)
	go func() { popped <- admin.BLPop(ctx, 0, "aq").Val() }()
	eventually("a client to wait", "clients", "blocked_clients:1")
	wantReply(t, ann, once+" 1 RPUSH aq x", "1")
	if got := fmt.Sprint(<-popped, (<-events.Channel()).Payload); got != "[aq x]aq" {
		t.Errorf("the blocked client and the subscriber got %s", got)
	}

	wantReply(t, ann, "CLIENT TRACKING ON", "OK")
	wantReply(t, ann, once+" 2 STRLEN a", "0")
	eventually("the key to be tracked", "stats", "tracking_total_keys:1")
	wantReply(t, ann, "CLIENT TRACKING OFF", "OK")

	transaction := func() {
		t.Helper()
		for _, step := range [][2]string{{"MULTI", "OK"}, {once + " 3 INCR a", "QUEUED"}, {once + " 4 INCR a", "QUEUED"}, {"EXEC", "[1 2]"}} {
			wantReply(t, ann, step[0], step[1])
		}
	}
	transaction()
	transaction()

	wantReply(t, admin, "CONFIG SET maxmemory 1", "OK")
	wantReply(t, ann, once+" 5 INCR a", "OOM")
	wantReply(t, ann, once+" 3 INCR a", "1")
	transaction()
	wantReply(t, admin, "CONFIG SET maxmemory 0", "OK")
	wantReply(t, ann, "MULTI", "OK")
	wantReply(t, ann, once+" 3 INCR a", "QUEUED")
	wantReply(t, ann, once+" 5 INCR a", "QUEUED")
	wantReply(t, admin, "CONFIG SET maxmemory 1", "OK")
	wantReply(t, ann, "EXEC", "EXECABORT Transaction discarded because of: OOM")
	wantReply(t, admin, "CONFIG SET maxmemory 0", "OK")

	wantReply(t, admin, "ACL DELUSER ann", "1")
	wantReply(t, admin, "ACL SETUSER ann on >secret ~* +@all", "OK")
	wantReply(t, connectAs(t, n, "ann", 2), once+" 3 INCR a", "NOSESSION")
}
