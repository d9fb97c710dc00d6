package diagnosis

import (
	"strings"
	"testing"
)

// A rebuild needs a leader, so it is not advised while there is none.
func TestNoRebuildAdviceWithoutLeader(t *testing.T) {
	c := healthy(3)
	c.Reporter, c.node(2).Role = "n3", "diverged"
	c.stop(1)
	r := Diagnose(c)
	if got := r.String(); strings.Contains(got, "RAFT.REBUILD") || !strings.Contains(got, "bring back the other voters") {
		t.Errorf("got %s", got)
	}
}
