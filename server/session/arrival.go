package session

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/server/conn"
)

// Redis runs the commands of all clients in arrival order. Here each client has a goroutine, and Go's
// scheduler favors the one that became ready last. So a command that reports on other clients first
// lets them catch up.
const (
	newClientAge   = time.Second            // how long a client counts as new
	overtakeWait   = 50 * time.Millisecond  // limits the wait for new clients
	resumeWait     = 250 * time.Millisecond // limits the wait for clients that are no longer blocked
	overtakeRetest = 100 * time.Microsecond
)

// newClients holds the latest connections. Client libraries open a connection to subscribe or to
// block, and checking all connections would cost a system call for each.
type newClients struct {
	count atomic.Uint32
	slots [16]atomic.Pointer[newClient]
}

type newClient struct {
	session *Session
	since   time.Time
}

func (n *newClients) add(s *Session) {
	n.slots[n.count.Add(1)%uint32(len(n.slots))].Store(&newClient{s, time.Now()})
}

func (n *newClients) remove(s *Session) {
	for i := range n.slots {
		if c := n.slots[i].Load(); c != nil && c.session == s {
			n.slots[i].CompareAndSwap(c, nil)
		}
	}
}

// wakeups counts the parked clients that have read a pipeline. On its way back to redcon, such a client passes through
// two more goroutines, so a client that is not parked would overtake it.
type wakeups struct{ begun, finished atomic.Uint64 }

// yield lets the clients whose input the Go runtime has noticed start their pipelines.
func (w *wakeups) yield() {
	runtime.Gosched()
	begun := w.begun.Load()
	if w.finished.Load() >= begun {
		return
	}
	for start := time.Now(); w.finished.Load() < begun && time.Since(start) < overtakeWait; {
		runtime.Gosched()
	}
	runtime.Gosched()
}

// AwaitEarlierInput lets other clients run the commands that arrived before the current command, as
// far as that is cheap. The wait does not count toward the command's duration.
func (s *Session) AwaitEarlierInput() {
	start, began := time.Now(), s.shared.Now()
	for i := range s.shared.newClients.slots {
		c := s.shared.newClients.slots[i].Load()
		if c == nil || c.session == s || start.Sub(c.since) > newClientAge {
			continue
		}
		for active := c.session.LastActive.Load(); time.Since(start) < overtakeWait && conn.HasInput(c.session.nc); {
			if time.Sleep(overtakeRetest); c.session.LastActive.Load() != active { // any remaining input is newer
				break
			}
		}
	}
	s.shared.wakeups.yield()
	s.waiter.Waited += s.shared.Now().Sub(began)
}

// AwaitUnblocked waits briefly until the commands that are no longer blocked are in the slow log.
func (sh *Shared) AwaitUnblocked() {
	start := time.Now()
	for _, id := range sh.Census.Resuming() {
		c, ok := sh.Clients.Get(id)
		if !ok {
			continue
		}
		waiter := &c.waiter
		for w := waiter.Resuming(); w != nil && w == waiter.Resuming() && time.Since(start) < resumeWait; {
			time.Sleep(overtakeRetest)
		}
	}
}
