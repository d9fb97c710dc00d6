package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// open opens a session and returns its id.
func (r *rig) open(options string) string {
	return strings.TrimPrefix(r.do("RAFT.SESSION "+options), "$16 ")
}

// as logs a command on behalf of user.
func (r *rig) as(user, line string) string {
	return r.apply(entry.Proposal{Commands: []entry.Command{{Args: words(line), Caller: &entry.Caller{User: []byte(user)}}}})[0]
}

func refusal(e resp.Error) string { return "-" + string(e) }

func TestOnce(t *testing.T) {
	r := newRig(t)
	s := "RAFT.ONCE " + r.open("")
	r.want("out of order", r.do(s+" 2 INCR n", s+" 1 INCR n", s+" 2 incr n", s+" 1 INCR n"), ":1 :2 :1 :2")
	r.want("another command", r.do(s+" 1 DECR n"), refusal(resp.ErrSeqReused))
	r.want("the same bytes in other words", r.do(s+" 3 SET ab c", s+" 3 SET a bc"), "+OK "+refusal(resp.ErrSeqReused))
	r.want("another database", r.doIn(1, s+" 1 INCR n"), refusal(resp.ErrSeqReused))
	r.want("another user", r.as("bob", s+" 1 INCR n"), refusal(resp.ErrNoSession))
	r.want("an error", r.do(s+" 4 INCR ab", "DEL ab", s+" 4 INCR ab"), refusal(resp.ErrNotInteger)+" :1 "+refusal(resp.ErrNotInteger))
	r.want("a script", r.do(s+" 5 EVAL return(redis.call('INCR','n')) 0", s+" 5 EVAL return(redis.call('INCR','n')) 0"), ":3 :3")
	r.m = r.copy()
	r.want("after a snapshot and a flush", r.do("GET n", "FLUSHALL", s+" 1 INCR n", "GET n"), "$1 3 +OK :2 $-1")
}

func TestSessionsExpire(t *testing.T) {
	r := newRig(t)
	empty := len(stream(t, r.m))
	s, closed := r.open("PX 1000"), r.open("")
	r.want("closed by another user", r.as("bob", "RAFT.SESSION CLOSE "+closed), ":0")
	r.want("closed", r.do("RAFT.SESSION CLOSE "+closed, "RAFT.SESSION CLOSE "+closed, "RAFT.ONCE "+closed+" 1 INCR n"), ":1 :0 "+refusal(resp.ErrNoSession))
	for range 3 {
		r.now += 999
		r.want("in use", r.do("RAFT.ONCE "+s+" 1 GET n"), "$-1")
	}
	if due, ok := r.m.NextDue(); !ok || due != r.now+1000 {
		t.Errorf("the leader would log a tick at %d, %v", due, ok)
	}
	r.now += 1000
	r.want("expired", r.do("RAFT.ONCE "+s+" 2 INCR n", "GET n"), refusal(resp.ErrNoSession)+" $-1")
	if _, ok := r.m.NextDue(); ok || len(stream(t, r.m)) > empty+8 { // allow for the encoded clock
		t.Error("expired sessions were not fully removed")
	}
}

// A follower stops recording a long reply, but still applies the whole command.
func TestReplyTooLongToKeep(t *testing.T) {
	r := newRig(t)
	long := strings.Repeat("x", replycache.MaxReply)
	r.do("XADD a 1-1 f "+long, "XADD b 1-1 f v", "XGROUP CREATE a g 0", "XGROUP CREATE b g 0")
	line := "RAFT.ONCE " + r.open("") + " 1 XREADGROUP GROUP g c STREAMS a b > >"
	other := follower{Machine: r.copy()}
	if got := r.do(line); !strings.Contains(got, long) || !strings.HasSuffix(got, "$1 f $1 v") {
		t.Errorf("the first reply has %d bytes", len(got))
	}
	other.apply(t, Position{r.index, 1}, entry.Append(nil, &entry.Batch{Version: feature.Newest, Now: r.now, Proposals: []entry.Proposal{{Commands: writes(line)}}}))
	if r.m.Digest() != other.Digest() {
		t.Error("the replicas differ")
	}
	r.want("again", r.do(line), refusal(resp.ErrReplyNotKept))
}

func TestTransactionOnce(t *testing.T) {
	r := newRig(t)
	s := "RAFT.ONCE " + r.open("")
	exec := func(lines ...string) string {
		return r.apply(entry.Proposal{Atomic: true, Commands: writes(lines...)})[0]
	}
	for range 2 {
		r.want("twice", exec(s+" 1 INCR a", s+" 2 INCR a"), "*2 :1 :2")
	}
	r.want("one is refused", exec("INCR a", s+" 3 INCR a", s+" 2 DECR a"), refusal(resp.ErrSeqReused))
	r.want("two have one number", exec(s+" 3 INCR a", s+" 3 INCR b"), refusal(resp.ErrSeqReused))

	// The transaction's replies evict sequence numbers higher than that of its last command.
	r.do("SET long " + strings.Repeat("x", replycache.MaxReply-100))
	var lines []string
	for seq := range 70 {
		lines = append(lines, fmt.Sprint(s, " ", 10+seq, " GET long"))
	}
	if got := exec(append(lines, s+" 5 INCR a")...); !strings.HasSuffix(got, " :3") {
		t.Errorf("it ends with %q", got[len(got)-100:])
	}
	r.want("dropped", r.do(s+" 5 INCR a", s+" 6 INCR a", "GET a"), strings.Repeat(refusal(resp.ErrSeqTooOld)+" ", 2)+"$1 3")
}

// No reply is dropped during a transaction, so a short transaction must not be able to fill memory.
func TestTransactionKeepsWithinBounds(t *testing.T) {
	r := newRig(t)
	s := "RAFT.ONCE " + r.open("")
	r.do("SET long " + strings.Repeat("x", replycache.MaxReply-100))
	p := entry.Proposal{Atomic: true}
	for seq := range 200 {
		p.Commands = append(p.Commands, writes(fmt.Sprint(s, " ", 1+seq, " GET long"))...)
	}
	held := 0
	p.Between = func(next int) {
		if next == len(p.Commands) {
			f := r.m.replies.Freeze()
			defer f.Release()
			f.Parts(func(part []byte) bool { held += len(part); return true })
		}
	}
	r.index++
	r.m.Apply(Position{r.index, 1}, &entry.Batch{Version: feature.Newest, Now: r.now, Proposals: []entry.Proposal{p}}, nil)
	if held == 0 || held > replycache.MaxSessionBytes+2*replycache.MaxReply {
		t.Errorf("at its end %d MiB were kept", held>>20)
	}
	r.want("its last command", r.do(s+" 200 GET long"), refusal(resp.ErrReplyNotKept))
	r.want("the next transaction", r.apply(entry.Proposal{Atomic: true, Commands: writes(s+" 201 INCR n", s+" 201 INCR n")})[0], "*2 :1 :1")
}

// A prefixed read is logged but still cannot write.
func TestPrefixedReadCannotWrite(t *testing.T) {
	r := newRig(t)
	s := "RAFT.ONCE " + r.open("")
	const script = " EVAL_RO return(redis.call('INCR','n')) 0"
	for _, prefix := range []string{s + " 1", "RAFT.FENCE"} {
		if got := r.do(prefix + script); !strings.HasPrefix(got, refusal("ERR Write commands are not allowed from read-only scripts.")) {
			t.Errorf("%s: got %q", prefix, got)
		}
	}
}

func TestSessionsOutliveTheirCluster(t *testing.T) {
	r := newRig(t)
	line := "RAFT.ONCE " + r.open("") + " 1 RAFT.FENCE INCR n"
	first := r.do(line)
	if err := r.m.Rebootstrap("other", nil); err != nil {
		t.Fatal(err)
	}
	r.want("again", r.do(line, "GET n"), first+" $1 1")
}

func TestFencingTokensIncrease(t *testing.T) {
	r := newRig(t)
	s := "RAFT.ONCE " + r.open("")
	take := "RAFT.FENCE SET lock me NX"
	r.want("in entry 3", r.do(take, "DEL lock", s+" 1 "+take, take), "*2 +OK :3 :1 *2 +OK :4 *2 $-1 :5")
	r.m = r.copy()
	r.want("in entry 4", r.do("DEL lock", take, s+" 1 "+take), ":1 *2 +OK :6 *2 +OK :4")
	r.index = 99
	r.want("in entry 100", r.do("DEL lock", take), ":1 *2 +OK :100")
}

func TestIdempotencyKeys(t *testing.T) {
	r := newRig(t)
	const del = resp.Idempotent + " name DEL k"
	r.do("SET k v")
	r.want("first", r.as("ann", del), "*2 :0 :1")
	r.m = r.copy()
	r.now += replycache.RequestLifetime - 1
	r.want("again", r.as("ann", del), "*2 :1 :1")
	r.want("another request", r.as("ann", del+"2"), refusal(resp.ErrKeyReused))
	r.want("another user", r.as("bob", del), "*2 :0 :0")
	r.now++
	r.want("expired", r.as("ann", del), "*2 :0 :0")
}

// Below feature.Dedup the commands are unknown, including to scripts.
func TestOnceHasItsVersion(t *testing.T) {
	r := &rig{t: t, m: New(), now: start}
	r.system(system.ClusterInit("test"), system.ClusterVersion(feature.Dedup-1))
	for _, line := range []string{"RAFT.SESSION", "RAFT.ONCE s 1 INCR n", "RAFT.FENCE INCR n", resp.Idempotent + " k INCR n"} {
		unknown := resp.UnknownCommand(words(line))
		r.want(line, r.apply(entry.Proposal{Atomic: true, Commands: writes(line)})[0], "*1 "+refusal(unknown))
		if _, err := r.m.Lookup(words(line)); err != unknown {
			t.Errorf("%s: Lookup says %v", line, err)
		}
	}
	ask := func(name string) string {
		return r.do("EVAL return({pcall(redis.acl_check_cmd,ARGV[1])}) 0 " + name)
	}
	r.want("acl_check_cmd", ask("RAFT.SESSION"), ask("NOSUCH"))
}

func TestPrefixesKeepGrowthAndFills(t *testing.T) {
	r := newRig(t)
	if n := r.m.Growth(0, words("RAFT.ONCE s 1 RAFT.FENCE SETRANGE k 1000000 x")); n < 1000000 {
		t.Errorf("Growth is %d", n)
	}
	var got string
	New().Fills(&entry.Proposal{Commands: writes("RAFT.ONCE s 1 RPUSH q a b")}, func(f Fill) { got += fmt.Sprint(string(f.Key), f.Max) })
	r.want("Fills", got, "q2")
}
