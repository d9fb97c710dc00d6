package blocking

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

func TestBlockingCostsTheSameWithManyGroups(t *testing.T) {
	command := api.Proposal{Proposal: proposal("XREADGROUP"), Done: func([]byte, error) {}}
	block := func(l *List, group int) *Waiter {
		w := NewWaiter(command, 1)
		if err := l.Add(w, &fsm.Wait{Keys: [][]byte{[]byte("s")}, Group: fmt.Append(nil, group)}, false); err != nil {
			t.Fatal(err)
		}
		return w
	}
	cost := func(groups int) time.Duration {
		l, best := New(1<<20), time.Hour
		for group := range groups {
			block(l, group)
		}
		for range 10 {
			best = min(best, cputime.Of(func() {
				for range 200 {
					l.Cancel(block(l, -1))
				}
			}))
		}
		return best
	}
	if few, many := cost(300), cost(3000); many > 3*few+500*time.Microsecond {
		t.Errorf("takes %v, and %v with ten times as many groups", few, many)
	}
}
