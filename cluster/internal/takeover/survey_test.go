package takeover

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/tests/support/memnet"
)

// A transport without handlers answers like a binary that does not know surveys.
func TestSurveyTellsAnOlderBinaryFromABadLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network memnet.Network
		addrs := map[string]string{"me": network.FreeAddr(), "old": network.FreeAddr(), "down": network.FreeAddr()}
		start := func(id string) *transport.Transport {
			trans, err := transport.New(transport.Config{
				Addr: addrs[id], Self: transport.Identity{ID: id, Cluster: "c"},
				Listen: network.Listen, Dial: network.Dial, Ticker: ticker.NewTicker(),
				Resolve: func(id string) (string, bool) { return addrs[id], true },
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { trans.Close() })
			trans.Start()
			return trans
		}
		start("old")
		state := &replica.State{ID: "me"}
		w := &Watcher{State: state, Trans: start("me"), Timing: replica.Timing{Heartbeat: time.Second}, Peers: &peer.Monitor{State: state}}

		s := w.survey(t.Context(), []string{"old", "down"}, smallProbe)
		for leader, want := range map[string]bool{"old": false, "down": true} {
			s.reports["me"] = Report{Leader: replica.LeaderTerm{Leader: leader, Term: 1}}
			if _, bad := s.badLeader("me"); bad != want {
				t.Errorf("the link to leader %q counts as bad: %v, want %v", leader, bad, want)
			}
		}
	})
}
