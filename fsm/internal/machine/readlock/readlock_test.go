package readlock

import (
	"runtime"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/fsm/keyspace"
)

// noOvertaking makes a writer wait for all reads.
type noOvertaking struct{}

func (noOvertaking) BeginLong()                    {}
func (noOvertaking) EndLong()                      {}
func (noOvertaking) AfterGrace(func()) func() bool { return func() bool { return true } }

// counter is a state that a Lock guards.
type counter struct {
	Lock[int]
	keys *keyspace.Space
	n    int
}

func newCounter() *counter {
	c := &counter{keys: keyspace.New(keyspace.NewTypes(nil), [16]byte{})}
	c.Init()
	c.Scheduler = noOvertaking{}
	return c
}

func (c *counter) enter() *View[int] {
	if v := c.EnterCurrent(); v != nil {
		return v
	}
	c.RLock()
	defer c.RUnlock()
	return c.Enter(c.keys, c.n)
}

// The test hangs if a read of the current view takes a lock.
func TestReadersTakeNoLock(t *testing.T) {
	c := newCounter()
	c.Leave(c.enter())
	c.views.Lock()
	defer c.views.Unlock()
	if overtaken := c.Leave(c.enter()); overtaken {
		t.Error("the read was overtaken without a writer")
	}
}

// A view is reused after each write, so a reader may arrive at it in any phase.
func TestWriterSeesEveryReader(t *testing.T) {
	const writes = 20_000
	c := newCounter()
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			for seen := 0; seen < writes; runtime.Gosched() {
				v := c.enter()
				if seen = c.n; v.State != seen {
					t.Errorf("the view has state %d after %d writes", v.State, seen)
				}
				c.Leave(v)
			}
		})
	}
	for range writes {
		c.Lock.Lock()
		c.n++
		c.Unlock()
		runtime.Gosched()
	}
	readers.Wait()
}
