//go:build integration

package server

import (
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/server/memory"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/tests/support/allocs"
	"github.com/raftkv/raftkv/tests/support/tier"
)

var auditSeed = flag.Uint64("audit-seed", 1, "the seed of TestAllocations")

// TestAllocations audits the memory of every declared command. Only the nightly tier uses more than one sample of each.
// -run TestAllocations/ts.mget selects a command.
func TestAllocations(t *testing.T) {
	if !allocs.CanMeasure() {
		rerunForAudit(t)
		return
	}
	seen := map[string]bool{}
	for i, s := range auditSamples(t) {
		if seen[s.Command.FullName()] {
			continue
		}
		seen[s.Command.FullName()] = tier.Size(true, false)
		t.Run(s.Command.FullName(), func(t *testing.T) {
			audit := allocs.Audit{Start: startAudited, Rand: rand.New(rand.NewPCG(*auditSeed, uint64(i))), Screened: tier.Size(8, 60), Grown: tier.Size(1, 4)}
			audit.Run(t, s)
		})
	}
}

// rerunForAudit runs t in a new process that can measure memory.
func rerunForAudit(t *testing.T) {
	_, selected, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$/"+selected, fmt.Sprint("-audit-seed=", *auditSeed))
	child.Env = append(os.Environ(), "GODEBUG="+allocs.Debug)
	if out, err := child.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// FuzzAllocations has no seed corpus, because only the fuzzer's workers start with allocs.Debug.
func FuzzAllocations(f *testing.F) {
	f.Setenv("GODEBUG", allocs.Debug)
	samples := auditSamples(f)
	f.Fuzz(func(t *testing.T, sample, seed uint64) {
		random := rand.New(rand.NewPCG(seed, sample))
		audit := allocs.Audit{Start: startAudited, Rand: random, Screened: 8, Grown: 1}
		audit.Run(t, samples[random.IntN(len(samples))])
	})
}

func auditSamples(t testing.TB) []allocs.Sample {
	samples, err := allocs.Samples(New(Options{}, nil, fsm.New()).Commands())
	if err != nil {
		t.Fatal(err)
	}
	return samples
}

// audited implements allocs.Server, and the heap of its state machine.
type audited struct {
	workmem.Heap
	server        *testServer
	watcher       *memory.HeapWatcher
	free, claimed atomic.Int64
}

func startAudited(t *testing.T) allocs.Server {
	a := new(audited)
	a.watcher = memory.New(memory.Config{
		Limit: 1 << 40, Usable: 1 << 40, Log: slog.New(slog.DiscardHandler),
		Measure: func() memory.Heap { return memory.Heap{} }, Data: func() int64 { return 0 }, Snapshotting: func() bool { return false },
		Holders: func() memory.Holders { return memory.Holders{} }, Evicts: func() bool { return false }, OnStatus: func(memory.Status) {},
		Peers: func() api.MemoryLimits { return api.MemoryLimits{Member: "node2", Capacity: a.Data() + a.free.Load()} },
	})
	a.server = startTestServer(t, func(s *Server) { s.shared.Machine.SetHeap(a) }, func(o *Options) {
		o.Memory = a.watcher
		o.Settings.Backlog.Store(128 << 10) // a node sets aside its backlog
	})
	t.Cleanup(a.server.fake.machine.Listen(func([]fsm.Event) {}))
	a.server.commit(system.ClusterInit("test"), system.ClusterVersion(feature.Newest))
	return a
}

func (a *audited) Serve(nc net.Conn) {
	<-a.server.serveConn(session.Port{Mode: a.server.shared.Mode}, nc)
	a.server.fake.takeSizes()
}

func (a *audited) Limit(free int64) {
	until(a.server.t, "current indexes", func() bool {
		totals := a.server.commands.Search.Totals()
		return totals.Building == 0 && totals.Pending == 0
	})
	a.free.Store(free)
	a.claimed.Store(0)
	a.watcher.Check(time.Now())
}

func (a *audited) Reserved() int64      { return a.claimed.Load() }
func (a *audited) Data() int64          { return a.server.fake.machine.Bytes() }
func (a *audited) Claim(n int64) bool   { return a.claimed.Add(n) <= a.free.Load() }
func (a *audited) Unclaim(int64)        {}
func (a *audited) Overdraws(int64) bool { return false }
func (a *audited) Pace()                {}
