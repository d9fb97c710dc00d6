package fsm

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// To an older binary, a blocking XREADGROUP with CLAIM is a syntax error rather than a command that
// waits. Scripts and prefixes can store the reply, so replicas must agree on it.
func TestBlockingClaimIsGated(t *testing.T) {
	const call = " XREADGROUP GROUP g c BLOCK 0 CLAIM 1 STREAMS s >"
	for version, want := range map[uint64][2]string{
		feature.StreamRefs - 1: {"-ERR syntax error", "-ERR syntax error"},
		feature.StreamRefs:     {"-ERR XREADGROUP command is not allowed with BLOCK", "-ERR RAFT.ONCE cannot run a command that waits"},
	} {
		r := &rig{t: t, m: New(), now: start}
		r.system(system.ClusterInit("test"), system.ClusterVersion(version))
		for i, line := range []string{"EVAL return(redis.pcall(unpack(ARGV))) 0", "RAFT.ONCE " + r.open("") + " 1"} {
			if got := r.do(line + call); !strings.HasPrefix(got, want[i]) {
				t.Errorf("version %d: %s: got %q, want %q", version, line, got, want[i])
			}
		}
	}
}
