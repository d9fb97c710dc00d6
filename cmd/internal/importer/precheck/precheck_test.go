//go:build integration

package precheck

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

func at(s *realredis.Server) client.Address { return client.Address{Network: "tcp", Host: s.Addr} }

// do runs commands, and returns the last reply.
func do(t *testing.T, s *realredis.Server, lines ...string) (reply string) {
	t.Helper()
	c := s.Client(t)
	for _, line := range lines {
		raw, err := c.Do(client.Args(strings.Fields(line)...))
		if reply = string(raw); err != nil || raw[0] == '-' {
			t.Fatalf("%.60s: %q, %v", line, raw, err)
		}
	}
	return reply
}

// check runs the precheck. The report must contain each of texts, or lack it if it is prefixed with
// "!".
func check(t *testing.T, a client.Address, blocking int, texts ...string) {
	t.Helper()
	var out strings.Builder
	got, err := Run(t.Context(), a, Destination{}, &out)
	t.Log("\n" + out.String())
	if err != nil || got != blocking {
		t.Errorf("got %d blockers, want %d: %v", got, blocking, err)
	}
	for _, text := range texts {
		text, absent := strings.CutPrefix(text, "!")
		if strings.Contains(strings.Join(strings.Fields(out.String()), " "), text) == absent {
			t.Errorf("%q: want it in the report: %v", text, !absent)
		}
	}
}

func TestDefaultServersPassWithoutWrites(t *testing.T) {
	for _, ref := range realredis.All {
		t.Run(ref.Name, func(t *testing.T) {
			s := ref.Listen(t)
			do(t, s, "SET a 1", "SELECT 3", "LPUSH l a")
			check(t, at(s), 0, "with 2 keys", "sampled: 2.", "No blockers found", "!Whether this user", "!replicate", "!start every node")
			stats := do(t, s, "INFO all")
			if !strings.Contains(stats, "rdb_changes_since_last_save:2\r") ||
				strings.Contains(stats, "cmdstat_psync") || strings.Contains(stats, "cmdstat_client") || strings.Contains(stats, "cmdstat_config|set") {
				t.Errorf("the check modified the server:\n%s", stats)
			}
		})
	}
}

func TestFindings(t *testing.T) {
	defer func(before int64) { largeValueSize = before }(largeValueSize)
	largeValueSize = 1 << 20
	s := realredis.Redis8.Listen(t, "--databases", "32", "--maxmemory-policy", "allkeys-lru", "--hz", "50", "--set-max-intset-entries", "9",
		"--repl-backlog-size", "16384", "--client-output-buffer-limit", "replica 1mb 0 0", "--masterauth", "secret", "--tls-key-file-pass", "secret")
	do(t, s, "VADD v\x1b VALUES 1 1 e", "DELEX k", "HSETEX h EX 1000 FIELDS 1 f v", "SET big "+strings.Repeat("x", 2<<20), "EVAL return 0",
		"PUBLISH c m", "ACL SETUSER app on >secret", "REPLICAOF NO ONE", "DEBUG POPULATE 100", "SELECT 1", "DEBUG POPULATE 5000", "SELECT 20", "SET k v")
	do(t, s, "SUBSCRIBE __sentinel__:hello")
	check(t, at(s), 3, "Redis 8.8.0", "VADD (calls: 1)", "!DELEX", "!HSETEX", "keys in 20", `type vectorset cannot be imported, such as "v\x1b"`,
		"--maxmemory-policy='allkeys-lru'", "CONFIG SET set-max-intset-entries 9", "hz, masterauth", "automatically: app", "!secret", "PUBLISH",
		`"big" in database 0`, "hash fields have TTLs", "NOSCRIPT", "SET repl-backlog-size", "'slave ", "Sentinels are monitoring", "outside the sample", "!No blockers")
}

func TestFilesOfTheServerAreNotSuggested(t *testing.T) {
	s := realredis.Redis74.Listen(t, "--maxclients", "99", "--pidfile", t.TempDir()+"/redis.pid", "--logfile", "/dev/stdout")
	check(t, at(s), 0, "--maxclients='99'", "!--pidfile", "!--logfile")
}

func TestSettingsThatSaveMemory(t *testing.T) {
	s := realredis.Redis74.Listen(t)
	check(t, at(s), 0, "!more memory")
	do(t, s, "CONFIG SET list-compress-depth 1")
	check(t, at(s), 0, "list-compress-depth has no effect, so the data may take more memory")
}

func TestRestrictedUsers(t *testing.T) {
	s := realredis.Redis74.Listen(t)
	do(t, s, "SET k v", "ACL SETUSER app on >secret ~* +@all -@dangerous", "ACL SETUSER ops on >secret ~* +@all -psync -client|pause",
		"ACL SETUSER none on >secret +acl")
	as := func(user string) client.Address {
		a := at(s)
		a.User, a.Password = user, "secret"
		return a
	}
	check(t, as("app"), 0, "INFO is refused", "CONFIG GET is refused", "ACL USERS is refused", "Whether this user may run", "sampled: 1.")
	check(t, as("ops"), 0, "may not replicate", "PAUSE WRITE is not available")
	check(t, as("none"), 1, "neither replicate", "SCAN is refused")
}

func TestUsersOfValkey9(t *testing.T) {
	s := realredis.Valkey9.Listen(t)
	if rules := do(t, s, "ACL SETUSER app on", "ACL LIST"); !strings.Contains(rules, " alldbs ") {
		t.Fatal(rules)
	}
	check(t, at(s), 0, "Valkey 9.1.0", "Remove the word alldbs")
}

func TestRenamedCommands(t *testing.T) {
	s := realredis.Redis6.Listen(t, "--rename-command", "PSYNC", "hidden1", "--rename-command", "CONFIG", "hidden2")
	do(t, s, "EVAL return 0")
	check(t, at(s), 0, "may not replicate", "CONFIG SET is refused", "CONFIG GET is refused", "!hidden", "older than Redis 7")
}

func TestAllMastersOfACluster(t *testing.T) {
	var nodes []*realredis.Server
	for _, slots := range []string{"0 8000", "8001 16383"} {
		_, bus, _ := net.SplitHostPort(ports.Free(t))
		s := realredis.Redis8.Listen(t, "--cluster-enabled", "yes", "--cluster-port", bus, "--cluster-require-full-coverage", "no")
		do(t, s, "CLUSTER ADDSLOTSRANGE "+slots)
		if nodes = append(nodes, s); len(nodes) > 1 {
			do(t, nodes[0], fmt.Sprint("CLUSTER MEET ", strings.Replace(s.Addr, ":", " ", 1), " ", bus))
		}
	}
	for _, s := range nodes {
		for end := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
			if info := do(t, s, "CLUSTER INFO"); strings.Contains(info, "state:ok") && strings.Contains(info, "assigned:16384") {
				break
			} else if time.Now().After(end) {
				t.Fatal(info)
			}
		}
	}
	do(t, nodes[0], "SET b 1")
	do(t, nodes[1], "ARSET a 1 x")
	check(t, at(nodes[0]), 2, "a cluster of 2 masters, with 2 keys", "ARSET", `such as "a"`)
	nodes[1].Stop()
	check(t, at(nodes[0]), 1, "Cannot query a master")
}
