package route

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

// knownLeader is a Topology with a leader, which is this node if the value is true.
type knownLeader bool

func (l knownLeader) Leader() (m system.Member, self, ok bool) { return m, bool(l), true }
func (knownLeader) Ports(string) api.Ports                     { return api.Ports{} }

func TestWritesOfAConnectionFromBeforeAnOutage(t *testing.T) {
	const outage = time.Minute
	const settled = outage + detectionTime + time.Second
	for _, tt := range []struct {
		name                       string
		ledBefore, leadsAfter      bool
		delay                      time.Duration // from the end of the outage to the write
		refused, refusedWhenRouted bool
	}{
		{"a leader that is elected again", true, true, 0, false, true},
		{"a leader that is elected again, later", true, true, settled, false, false},
		{"a former leader", true, false, 0, true, true},
		{"a former leader, later", true, false, settled, true, true},
		{"a follower", false, false, 0, true, true},
		{"a follower, later", false, false, settled, false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := &Config{Topology: knownLeader(tt.ledBefore)}
				connect := func() *Route {
					r := new(Route)
					r.Init(cfg, Port{Mode: Standalone}, "127.0.0.1:6379")
					r.Connected()
					return r
				}
				old := connect()
				cfg.ObserveLeader(false, false)
				time.Sleep(outage)
				cfg.ObserveLeader(false, false)
				cfg.Topology = knownLeader(tt.leadsAfter)
				cfg.ObserveLeader(tt.leadsAfter, true)
				time.Sleep(tt.delay)

				if err := old.ConfirmWrite(); (err != nil) != tt.refused || old.Misrouted() != tt.refused {
					t.Errorf("a write to this group: got error %v and Misrouted %t, want a refusal: %t", err, old.Misrouted(), tt.refused)
				}
				if err := old.ConfirmRoutedWrite(); (err != nil) != tt.refusedWhenRouted || old.Misrouted() != tt.refusedWhenRouted {
					t.Errorf("a routed write after that one: got error %v and Misrouted %t, want a refusal: %t", err, old.Misrouted(), tt.refusedWhenRouted)
				}
				if err := connect().ConfirmRoutedWrite(); err != nil {
					t.Errorf("a routed write on a new connection: %v", err)
				}
			})
		})
	}
}
