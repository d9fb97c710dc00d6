//go:build nightly

package disk

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/ballast"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// coldLoad is the extra load of nodes with data tiering: large values, and snapshots that refer to the cold files. A nil
// *coldLoad does nothing.
type coldLoad struct {
	ballast ballast.Ballast
	use     proc.ColdUse
}

func newColdLoad(nodes []*proc.Node) *coldLoad {
	if nodes[0].Tiering == nil {
		return nil
	}
	return &coldLoad{ballast: ballast.Ballast{Prefix: "{ballast}"}}
}

// run adds the load to w. It returns after a random number of steps, and the load continues.
func (c *coldLoad) run(t *testing.T, nodes []*proc.Node, w *writers) {
	if c == nil {
		return
	}
	for _, n := range nodes {
		w.wg.Go(func() {
			for !w.stopped() {
				time.Sleep(rand.N(500 * time.Millisecond))
				_, _ = n.Do("RAFT.SNAPSHOT") // the power may be cut at any moment
			}
		})
	}
	enough, reached := c.ballast.Steps()+20+rand.IntN(200), make(chan error, 1)
	report := func(err error) {
		select {
		case reached <- err:
		default:
		}
	}
	w.wg.Go(func() {
		client := newWriterClient(nodes)
		defer client.Close()
		ask := func(args ...any) (any, error) { return client.Do(ctx, args...).Result() }
		for !w.stopped() {
			if err := errors.Join(c.ballast.Step(ask), c.ballast.Sample(ask)); errors.Is(err, ballast.ErrWrong) {
				t.Error(err)
				report(err)
				return
			}
			if c.ballast.Full() && c.ballast.Steps() >= enough {
				report(nil)
			}
		}
	})
	select {
	case <-reached:
	case <-time.After(2 * proc.Timeout):
		t.Error("the writes of large values do not go on")
	}
}

// lost checks the large values on a node, and describes any difference.
func (c *coldLoad) lost(n *proc.Node) []string {
	if c == nil {
		return nil
	}
	client := n.ReadOnly()
	defer client.Close()
	err := c.ballast.Check(func(args ...any) (any, error) { return client.Do(ctx, args...).Result() })
	if c.use.Add(n.MustDo("INFO", "memory")); err != nil {
		return []string{fmt.Sprintf("%s: %v", n.ID, err)}
	}
	return nil
}

func (c *coldLoad) report(t *testing.T) {
	if c != nil {
		fmt.Printf("tiering: %d steps of large values; %s\n", c.ballast.Steps(), c.use)
		proc.Must(t, c.use.Check())
	}
}

func (w *writers) stopped() bool {
	select {
	case <-w.stop:
		return true
	default:
		return false
	}
}
