//go:build integration

package sharding

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The tools and the metrics count each key and each command once, although the main ports route.
func testToolsAtRoutingPorts(t *testing.T, r *routed) {
	home, g2 := operator{t, r.Home.Nodes[0]}, operator{t, r.Groups["g2"].Nodes[0]}
	c := dialPlain(t, home.node)
	c.do("SET {home}a 1; SET {g2}a 1; SET {g2}b 1; LPUSH {g2}a x; DBSIZE", "OK; OK; OK; WRONGTYPE…; 3")
	dialPlain(t, home.node).do("GET {g2}a; CLIENT CAPA one-group; DBSIZE; KEYS *; GET {g2}a", "1; OK; 1; [{home}a]; MOVED…")

	c.do("MULTI; LPUSH {g2}a x; EXEC", "OK; QUEUED; [WRONGTYPE…")

	home.get("/metrics", `raftkv_keys{db="0",raftkv_group="home"} 1`, `raftkv_commands_total{command="set",raftkv_group="home"} 3`,
		`raftkv_errors_total{code="WRONGTYPE",raftkv_group="home"} 2`)
	atG2 := g2.get("/metrics", `raftkv_keys{db="0",raftkv_group="g2"} 2`, `raftkv_errors_total{code="WRONGTYPE",raftkv_group="g2"} 0`)
	if strings.Contains(atG2, `raftkv_commands_total{command="set"`) {
		t.Error("both groups count a routed command")
	}
	c.send("BLPOP {g2}list 0")
	proc.Eventually(t, proc.Timeout, "one blocked client", func() error {
		const series = "raftkv_connections_blocked{"
		var blocked []string
		for line := range strings.Lines(home.get("/metrics") + g2.get("/metrics")) {
			if strings.HasPrefix(line, series) && !strings.HasSuffix(line, " 0\n") {
				blocked = append(blocked, line)
			}
		}
		if len(blocked) != 1 {
			return fmt.Errorf("got %q", blocked)
		}
		return nil
	})

	for _, o := range []operator{home, g2} {
		o.run("group list", 0, "home active node1 1/1 8,192 1", "g2 active node1 1/1 8,192 2")
		o.run("status", anyExitCode, "8,192 1", "8,192 2")
	}
	file := filepath.Join(t.TempDir(), "all.rdb")
	g2.run("backup "+file, 0, "3 keys", "from 2 groups")
	c = dialPlain(t, g2.node)
	c.do("FLUSHALL; SET {g2}later 1", "OK; OK")
	g2.run("restore --replace "+file, 0, "Loaded 3 keys")
	c.do("DBSIZE; GET {home}a; GET {g2}b", "4; 1; 1")
}
