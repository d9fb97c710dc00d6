//go:build integration

package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// A follower serves the pages. Database 0 has few, odd keys, and database 1 has one prefix for each key.
func TestKeyTreeAndConsumerGroups(t *testing.T) {
	const markup = `<img src=x onerror=alert(1)>`
	c := proc.StartCluster(t, 3)
	leader := c.Leader()
	leader.MustDo("MSET", "app:cache:a", strings.Repeat("x", 5000), "app:plain", 1, "app:", 1, "flat", 1, "secret:key", 1,
		markup+":"+markup, 1, "\xff[*\\:\x00", 1, "\xff[a\\:b", 1, "deep"+strings.Repeat(":d", 5000), 1, "long:"+strings.Repeat("n", 70_000), 1)
	leader.MustDo("SET", "app:cache:b", 1, "EX", 100*3600+1800)
	for _, stream := range []string{"app:jobs", "app:log", "secret:jobs"} {
		for id := 1; id <= 5; id++ {
			leader.MustDo("XADD", stream, id, "f", "v")
		}
	}
	leader.MustDo("XGROUP", "CREATE", "secret:jobs", "hidden", 0)
	leader.MustDo("XGROUP", "CREATE", "app:jobs", markup, "$")
	leader.MustDo("XGROUP", "CREATE", "app:jobs", "workers", 0)
	leader.MustDo("XREADGROUP", "GROUP", "workers", "ann", "COUNT", 2, "STREAMS", "app:jobs", ">")
	leader.MustDo("XREADGROUP", "GROUP", "workers", markup+"\xff", "COUNT", 1, "STREAMS", "app:jobs", ">")
	leader.MustDo("ACL", "SETUSER", "reader", "on", ">reader", "~app:*", "+@read", "+select", "-xpending")

	keys := tier.Size(3000, 150_000)
	admin := page{t, leader, "none"}
	for i := 0; i < keys; i += 1000 {
		line := []string{"MSET"}
		for j := range 1000 {
			line = append(line, fmt.Sprintf("p%d:k 1", i+j))
		}
		if got := admin.run(1, true, strings.Join(line, " ")).String(); got != "[+OK]" {
			t.Fatalf("MSET: %s", got)
		}
	}
	browse(t, "scans.js", map[string]any{"url": c.Follower().URL("/"), "markup": markup, "keys": keys, "synthetic": tier.Size(100_000, 1_000_000)})
}
