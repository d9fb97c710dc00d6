//go:build integration

package imports

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The main ports route, so SCAN and INFO would show each group the keys of the other. The tag {b} belongs to the home
// group, and {a} to g2.
func TestFileIntoRoutingGroups(t *testing.T) {
	t.Parallel()
	source, s := nodeOrigin(t), proc.StartSharded(t, 2, 1, "--follower-mode", "forward")
	home, large := s.Home.Leader(), strings.Repeat("x", 2<<20)
	do(t, client(t, source.Addr, 0), "SET p:{b}new "+large, "SET p:{a}new small")
	file := saved(t, source)

	home.MustDo("SET", "p:{a}old", large)
	start(t, home, "--dry-run", writeAOF(t, "SET a 1")).wantExit(1, "group g2 is not empty")
	home.MustDo("SET", "{b}ours", large)
	s.Admin("CONFIG", "SET", "maxmemory", "3mb")
	start(t, home, "--flush", "--prefix", "p:", file).wantExit(1, "does not fit", "group home")

	home.MustDo("DEL", "{b}ours")
	start(t, home, "--flush", "--prefix", "p:", file).wantExit(0, "Loaded 2 keys")
	if keys, small := home.MustDo("DBSIZE"), home.MustDo("GET", "p:{a}new"); keys != int64(2) || small != "small" {
		t.Errorf("got %v keys and the value %v, want 2 and small", keys, small)
	}
	s.Admin("ACL", "SETUSER", "default", "-client|capa")
	start(t, home, "--flush", file).wantExit(1, "needs +client|capa")
}
