package server

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/memory"
)

// limitedServer returns a server without maxmemory, and a function that sets a follower's capacity.
func limitedServer(t *testing.T) (s *testServer, setCapacity func(int64)) {
	peer := api.MemoryLimits{Member: "node2"}
	budget := memory.New(memory.Config{
		Limit: 1 << 40, Usable: 1 << 40, Log: slog.New(slog.DiscardHandler),
		Measure: func() memory.Heap { return memory.Heap{} }, Data: func() int64 { return 0 }, Snapshotting: func() bool { return false },
		Holders: func() memory.Holders { return memory.Holders{} }, Evicts: func() bool { return false },
		Peers: func() api.MemoryLimits { return peer }, OnStatus: func(memory.Status) {},
	})
	return newTestServer(t, func(o *Options) { o.Memory = budget }), func(capacity int64) {
		peer.Capacity = capacity
		budget.Check(time.Now())
	}
}

func TestShortOfMemory(t *testing.T) {
	s, setCapacity := limitedServer(t)
	c := s.dial()
	c.roundTrip("SET a b\r\nSETRANGE large 9999 x\r\n", "+OK\r\n:10000\r\n")
	setCapacity(5000)
	if m := memoryFields(t, s); m["memory_short"] != 1 || m["memory_capacity"] != 5000 || m["maxmemory"] != 0 {
		t.Errorf("INFO memory: %v", m)
	}
	c.roundTrip("SET x y\r\nGET a\r\nEXPIRE a 100\r\n", oom+"$1\r\nb\r\n:1\r\n")
	c.roundTrip("MULTI\r\nSET x y\r\nDISCARD\r\n", "+OK\r\n"+oom+"+OK\r\n")
	c.roundTrip("DEL large\r\nSET x y\r\n", ":1\r\n+OK\r\n")
	if m := memoryFields(t, s); m["memory_short"] != 0 {
		t.Errorf("INFO memory after the delete: %v", m)
	}
}

func TestCopyThatDoesNotFit(t *testing.T) {
	s, setCapacity := limitedServer(t)
	c := s.dial()
	c.roundTrip("SETRANGE large 69999999 x\r\n", ":70000000\r\n")
	setCapacity(100_000_000)
	c.roundTrip("BITOP NOT copy large\r\nSET small v\r\nCOPY small copy\r\n", oom+"+OK\r\n:1\r\n")
	c.roundTrip("MULTI\r\nBITOP NOT copy large\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n-EXECABORT Transaction discarded because of: "+oom[1:])
	setCapacity(200_000_000)
	c.roundTrip("BITOP NOT copy large\r\n", ":70000000\r\n")
}

func TestLimitRequests(t *testing.T) {
	const size = 4 << 20
	s := newTestServer(t)
	c := s.dial()
	set := fmt.Sprintf("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%s\r\n", size, strings.Repeat("x", size))
	s.LimitRequests(size / 2)
	c.roundTrip(set, "-TRYAGAIN The request takes over a quarter of this node's free memory "+
		"(lower maxmemory, or raise GOMEMLIMIT or the node's memory)\r\n")
	s.LimitRequests(4 * size)
	s.dial().roundTrip(set, "+OK\r\n")
}

func TestShedClients(t *testing.T) {
	s := newTestServer(t)
	queue := func(size int) *client {
		c := s.dial()
		c.send(fmt.Sprintf("MULTI\r\n*2\r\n$4\r\nECHO\r\n$%d\r\n%s\r\n", size, strings.Repeat("x", size)))
		c.expect("+OK\r\n+QUEUED\r\n")
		return c
	}
	small, medium, large := queue(10), queue(512<<10), queue(8<<20)
	s.ShedClients(4 << 20)
	large.expectEOF()
	medium.send("PING\r\n")
	medium.expect("+QUEUED\r\n")
	s.ShedClients(0)
	medium.expectEOF()
	small.roundTrip("DISCARD\r\n", "+OK\r\n")
}

func TestAbandonFiles(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("SET k v\r\n", "+OK\r\n")
	s.stall()
	s.Exports().AbandonFiles()
	until(t, "the end of the download", func() bool { return s.shared.Clients.Len() == 1 })
	c.roundTrip("PING\r\n", "+PONG\r\n")
}

func TestArgumentsAreChargedWhileInMemory(t *testing.T) {
	const n = 100_000
	s := newTestServer(t)
	budget, c := s.shared.LargeCommands(), s.dial()
	del := "*100001\r\n" + bulk("DEL") + strings.Repeat(bulk("a"), n)

	budget.SetLimit(request.ArgsCharge(n) / 2)
	c.roundTrip("MULTI\r\n"+del+"EXEC\r\n", "+OK\r\n-TRYAGAIN The request takes over a quarter of this node's free memory "+
		"(lower maxmemory, or raise GOMEMLIMIT or the node's memory)\r\n"+
		"-EXECABORT Transaction discarded because of previous errors.\r\n")

	budget.SetLimit(request.ArgsCharge(n) * 3 / 2) // a transaction does not count them twice
	c.roundTrip("MULTI\r\n"+del+"EXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n:0\r\n")

	budget.SetLimit(1 << 30)
	c.send(del + "BLPOP q 0\r\n")
	c.expect(":0\r\n")
	until(t, "a blocked client without a charge", func() bool { return budget.Used() == 0 })
}
