package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/server/memory/gctune"
)

const (
	// minToolMemory is what a tool may always use, so that status and backup work beside a full node. A node leaves that much
	// of its cgroup in reserve.
	minToolMemory = 18 << 20
	// A tool exits when less than exitMargin bytes are free. Reserve fails if it would leave less than reserveMargin.
	exitMargin, reserveMargin = 6 << 20, 10 << 20
	// If less than lastMargin bytes are free, an overloaded node has used up its reserve. Then even a tool within
	// minToolMemory exits.
	lastMargin = 5 << 20
	// A tool waits up to yieldTimeout for a node to free its garbage. With ampleMemory, it starts at once.
	yieldTimeout, yieldPoll = 4 * time.Second, 100 * time.Millisecond
	ampleMemory             = 64 << 20
	// The interval between measurements is short enough that a tool cannot exhaust the free memory in between, if it
	// allocates at most maxGrowthRate bytes per millisecond.
	maxGrowthRate                      = 4 << 20
	minShareInterval, maxShareInterval = 5 * time.Millisecond, time.Second
)

// toolMemory keeps a subcommand within the memory that other processes leave free. The tool may share its cgroup with a
// node, and that node frees only its garbage for the tool. toolMemory sets Go's soft limit from the free memory, and
// the tools size their buffers by the soft limit. A tool that outgrows the free memory exits before the kernel kills
// either process. toolMemory is safe for concurrent use.
type toolMemory struct {
	limit            gctune.Limit // the limit if no other process shared the cgroup
	stderr           io.Writer
	share            atomic.Pointer[gctune.Share]
	settled, exiting sync.Once
}

// limitToolMemory watches the memory until stop is called.
func limitToolMemory(stderr io.Writer) (m *toolMemory, stop func()) {
	limiter, shares := gctune.NewSoftLimiter(os.DirFS("/"), slog.New(slog.DiscardHandler)), gctune.NewShareReader(os.DirFS("/"))
	m = &toolMemory{limit: limiter.Limit(), stderr: stderr}
	m.adopt(shares.Read())
	ctx, cancel := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() { m.watch(ctx, shares) })
	return m, func() {
		cancel()
		watcher.Wait()
		limiter.Stop()
	}
}

// settle lets a node free its garbage before the tool sizes its buffers.
func (m *toolMemory) settle() {
	m.settled.Do(func() { m.Reserve(min(ampleMemory, m.limit.Usable/2)) })
}

// usable returns the soft limit, or 0 if the memory is unknown.
func (m *toolMemory) usable() int64 {
	if s := m.share.Load(); s.Limit != 0 {
		return min(m.limit.Usable, max(s.Usable(), minToolMemory*3/4))
	}
	return m.limit.Usable
}

// Spare implements fsm.LoadGuard.
func (m *toolMemory) Spare() int64 { return m.free(reserveMargin) }

// Crowded implements fsm.LoadGuard.
func (m *toolMemory) Crowded(n int64) bool { return gctune.Measure().Live+n > m.usable()/2 }

// Holes implements fsm.LoadGuard.
func (m *toolMemory) Holes() int64 { return gctune.Measure().Holes }

// Holds implements fsm.LoadGuard. A tool has no clients whose memory it could wait for.
func (m *toolMemory) Holds(int64) bool { return false }

// Reserve implements fsm.LoadGuard.
func (m *toolMemory) Reserve(n int64) bool {
	for start := time.Now(); m.Spare() < n; {
		if time.Since(start) > yieldTimeout {
			return false
		}
		if gctune.Release(); m.Spare() < n {
			time.Sleep(yieldPoll)
		}
	}
	return true
}

// Shortage implements fsm.LoadGuard. It exits instead of returning an error, because a tool would mistake the error for
// a damaged snapshot, and try an older one.
func (m *toolMemory) Shortage(n int64, fraction float64, remaining int64) error {
	used := gctune.Resident() + n
	m.exit("about", min(int64(float64(used)/fraction), used+2*remaining))
	return nil
}

// Exit implements fsm.LoadGuard.
func (m *toolMemory) Exit(n, _ int64) { m.exit("more than", gctune.Resident()+n) }

// Claim implements the Heap of fsm.Tiering. It never refuses, because a tool cannot do without a value.
func (m *toolMemory) Claim(n int64) bool {
	if m.Spare() < n { // n is an upper bound, so watch decides whether to exit
		gctune.Release()
	}
	return true
}

// Unclaim implements the Heap of fsm.Tiering.
func (m *toolMemory) Unclaim(int64) {}

// free returns the bytes by which the tool may grow until only margin bytes are left.
func (m *toolMemory) free(margin int64) int64 {
	s := m.share.Load()
	if s.Limit == 0 {
		return math.MaxInt64
	}
	const pageTableDivisor = 256
	return max(s.Limit-s.Limit/pageTableDivisor-s.Others-margin, minToolMemory) - gctune.Resident()
}

func (m *toolMemory) adopt(s gctune.Share) {
	m.share.Store(&s)
	if n := m.usable(); n != 0 && n>>20 != debug.SetMemoryLimit(-1)>>20 {
		debug.SetMemoryLimit(n)
	}
}

func (m *toolMemory) watch(ctx context.Context, shares *gctune.ShareReader) {
	// If a single allocation outruns the checks, the kernel must kill the tool rather than the node.
	volunteer := sync.OnceFunc(func() { _ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) })
	var releasing atomic.Bool
	for ; ; m.adopt(shares.Read()) {
		free := m.free(exitMargin)
		if s := m.share.Load(); free < 0 || s.Limit != 0 && s.Free < lastMargin {
			m.Exit(0, 0)
		}
		if free < 1<<30 {
			volunteer()
		}
		// Force a collection, because the runtime starts one only when the tool allocates.
		if m.Spare() < 0 && !releasing.Swap(true) {
			go func() {
				defer releasing.Store(false)
				gctune.Release()
			}()
		}
		if !sleep.For(ctx, min(max(time.Duration(free/maxGrowthRate)*time.Millisecond, minShareInterval), maxShareInterval)) {
			return
		}
	}
}

// exit ends the process at once. The tools leave their files in a consistent state at any crash.
func (m *toolMemory) exit(bound string, need int64) {
	m.exiting.Do(func() {
		s := m.share.Load()
		fmt.Fprintf(m.stderr, "\nraftkv: not enough memory: this command needs %s %d MiB, and other processes use %d MiB of the limit of %d MiB; "+
			"it has not finished, so run it again with a higher limit, or in a container of its own\n", bound, gctune.CgroupFor(need)>>20, s.Others>>20, s.Limit>>20)
		os.Exit(exitError)
	})
}
