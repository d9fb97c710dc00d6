//go:build timing

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// With each --network value, leadership is stable at the intended latency, and a killed leader is
// replaced before pending requests time out. The proxies stay up, so only the timers can detect the
// failure.
func TestNetworkProfileLatency(t *testing.T) {
	for _, tt := range []struct {
		network   string
		roundTrip time.Duration
	}{
		{"lan", 20 * time.Millisecond},
		{"wan", 150 * time.Millisecond},
	} {
		t.Run(tt.network, func(t *testing.T) {
			var nodes []*proc.Node
			for i := range 3 {
				n := proc.NewNode(t, fmt.Sprintf("node%d", i+1), "--network", tt.network)
				n.Flags = append(n.Flags, "--raft-advertise", startDelayProxy(t, n.Raft, tt.roundTrip))
				nodes = append(nodes, n)
			}
			c := proc.StartClusterOf(t, nodes...)
			before := leadership(t, c)
			leader := c.Leader()
			for end := time.Now().Add(5 * time.Second); time.Now().Before(end); {
				began := time.Now()
				leader.MustDo("SET", "k", "v")
				if took := time.Since(began); took < tt.roundTrip {
					t.Fatalf("a write took %s: the proxies add no latency", took)
				}
			}
			if after := leadership(t, c); after != before {
				t.Errorf("leader is %s, want %s", after, before)
			}
			follower := c.Follower()
			began := time.Now()
			leader.Kill()
			proc.Eventually(t, proc.Timeout, "a write", func() error {
				_, err := follower.Do("SET", "k", "w")
				if err != nil && strings.HasPrefix(err.Error(), "MOVED ") {
					for _, n := range nodes {
						if strings.HasSuffix(err.Error(), n.RESP) && n != leader {
							follower = n
						}
					}
				}
				if err != nil && strings.HasPrefix(err.Error(), "CLUSTERDOWN") {
					t.Errorf("a request was refused after %s", time.Since(began))
				}
				return err
			})
			fmt.Printf("%s, round trip %s: the next write was acknowledged %s after kill -9\n", tt.network, tt.roundTrip, time.Since(began).Round(time.Millisecond))
		})
	}
}
