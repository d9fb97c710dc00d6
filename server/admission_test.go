package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// serverWithCapacity returns a server at a cluster version, whose follower has that much memory.
func serverWithCapacity(t *testing.T, version uint64, capacity int64) *testServer {
	s, setCapacity := limitedServer(t)
	(&sourceGroup{testServer: s}).commit(system.ClusterInit("test"), system.ClusterVersion(version))
	setCapacity(capacity)
	return s
}

// queueMany starts a transaction of n commands. format takes the command's number.
func (c *client) queueMany(format string, n int) {
	c.send("MULTI\r\n")
	c.expect("+OK\r\n")
	for i := range n {
		c.send(fmt.Sprintf(format, i) + "\r\n")
		c.expect("+QUEUED\r\n")
	}
}

func TestTransactionIsAdmittedByItsRealGrowth(t *testing.T) {
	for _, version := range []uint64{feature.ExactLimits - 1, feature.Newest} {
		s := serverWithCapacity(t, version, 100e6)
		c := s.dial()
		c.queueMany("SETBIT k 99999%03d 1", 200)
		c.roundTrip("EXEC\r\n", "*200\r\n"+strings.Repeat(":0\r\n", 200))
		c.queueMany("SETBIT k%d 99999999 1", 200)
		c.send("EXEC\r\n")
		c.expect("-EXECABORT")
		s.dial().roundTrip("DBSIZE\r\n", ":1\r\n")
	}
}

// Arguments that overwrite each other do not add up to a growth beyond maxmemory.
func TestLargeTransactionThatAddsLittle(t *testing.T) {
	s := newTestServer(t, func(o *Options) {
		o.Settings.MaxCommand.Whole = 128 << 20
		o.Settings.MaxMemory.Store(8 << 20)
	})
	(&sourceGroup{testServer: s}).commit(system.ClusterInit("test"), system.ClusterVersion(feature.Newest))
	c := s.dial()
	c.queueMany("*3\r\n"+bulk("SET")+bulk("k")+"$1000002\r\n%02d"+strings.Repeat("v", 1e6), 70)
	c.roundTrip("EXEC\r\n", "*70\r\n"+strings.Repeat("+OK\r\n", 70))
}

// What writes in flight might add does not count against other clients.
func TestWritesInFlightReserveNothing(t *testing.T) {
	const clients = 10
	s := serverWithCapacity(t, feature.ExactLimits-1, 1e9)
	s.shared.Settings.MaxMemory.Store(2e6)
	gate := make(chan struct{})
	s.fake.set(func(f *fake) { f.gate = gate })
	var all []*client
	func() {
		defer close(gate)
		for range clients {
			c := s.dial()
			c.send("SETRANGE k 999999 x\r\n")
			all = append(all, c)
		}
		until(t, "all proposals", func() bool { return len(s.fake.queue) >= clients-1 })
	}()
	for _, c := range all {
		c.expect(":1000000\r\n")
	}
}

// In older versions, Apply lets any command exceed the capacity by 64 MiB.
func TestSharedCopiesStayWithinTheCapacity(t *testing.T) {
	c := serverWithCapacity(t, feature.ExactLimits-1, 50e6).dial()
	c.roundTrip("SETRANGE k 19999999 x\r\n", ":20000000\r\n")
	c.roundTrip("COPY k a\r\nCOPY k b\r\n", ":1\r\n"+oom)
}
