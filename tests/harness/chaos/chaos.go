//go:build linux

// Package chaos runs a real cluster under faults and checks what its clients observe. Each node is
// a process on its own virtual host (packages network and fleet) with clients next to it
// (workload). The seed determines the fault schedule (nemesis), and package check verifies the
// history afterwards.
//
// No acknowledged write may be lost, no read may be stale, replicas must not diverge, and service
// must recover within RecoveryTimeout after each fault.
package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/nemesis"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
)

// RecoveryTimeout is the time allowed for service to recover after a fault is healed.
const RecoveryTimeout = 10 * time.Second

// settleTimeout bounds each wait that must succeed before a run can continue.
const settleTimeout = time.Minute

// Options configures a run. Binary and Dir must exist.
type Options struct {
	Binary    string
	Dir       string // output directory
	Nodes     int
	Seed      uint64
	Duration  time.Duration // of the fault phase, excluding cluster startup and checking
	Workloads []check.Workload
	Faults    []string // kinds; if empty, all that the binary supports
	Short     bool     // short faults, for a test
	// RightClocks disables the initial clock skew, which makes a skewed leader transfer leadership.
	RightClocks bool
	Planted     string // bugs to enable in the nodes, in RAFTKV_FAULT format
	// Backups is the interval between backups; 0 disables them.
	Backups time.Duration
	// Untimed relaxes RecoveryTimeout to settleTimeout, for busy machines.
	Untimed bool
	Out     io.Writer

	flags, env []string // extra flags and environment for the nodes
}

// Result is the result of a run.
type Result struct {
	Violations []string
	Files      []string // reports and pictures written by the run
	Summary    string
}

// run is a run in progress.
type run struct {
	opts   Options
	settle time.Duration // settleTimeout, unless a test overrides it
	net    *network.Network
	fleet  *fleet.Fleet
	rec    *workload.Recorder
	env    *nemesis.Env
	began  time.Time

	mu         sync.Mutex
	violations []string         // guarded by mu
	faults     map[string]int   // guarded by mu; by kind
	now        string           // guarded by mu; the current step
	recoveries []unavailability // guarded by mu
	skipped    int              // guarded by mu; faults that could not be injected
	backups    backupCount      // guarded by mu
	log        strings.Builder  // guarded by mu
}

// unavailability is the recovery time after a step.
type unavailability struct {
	step nemesis.Step
	took time.Duration
}

// Run runs a cluster under faults. An error means that the run itself failed; misbehavior of the
// cluster is reported in the Result. If ctx is canceled, Run stops injecting faults and checks the
// history so far.
func Run(ctx context.Context, opts Options) (*Result, error) {
	r, err := newRun(opts)
	if err != nil {
		return nil, err
	}
	defer r.close()
	if err := r.work(ctx); err != nil {
		return nil, err
	}
	r.finish()
	return r.evaluate()
}

// newRun creates the network and starts the cluster.
func newRun(opts Options) (r *run, err error) {
	logging.Disable() // go-redis logs each node that is cut off or killed
	r = &run{opts: opts, settle: settleTimeout, faults: map[string]int{}, began: time.Now()}
	if r.net, err = network.New(opts.Nodes); err != nil {
		return nil, err
	}
	env := opts.env
	if opts.Planted != "" {
		env = append(env, "RAFTKV_FAULT="+opts.Planted)
	}
	if r.fleet, err = fleet.New(r.net, fleet.Options{Binary: opts.Binary, Dir: opts.Dir, Env: env, Flags: opts.flags}); err != nil {
		r.close()
		return nil, err
	}
	if !opts.RightClocks {
		if err := r.skewClocks(); err != nil {
			r.close()
			return nil, err
		}
	}
	if err := r.fleet.Start(settleTimeout); err != nil {
		r.close()
		return nil, fmt.Errorf("the cluster did not form: %w", err)
	}
	meta := check.Meta{Seed: opts.Seed, Notes: map[string]string{"duration": opts.Duration.String(), "planted": opts.Planted}}
	for _, n := range r.fleet.Nodes {
		meta.Nodes = append(meta.Nodes, n.Name)
	}
	r.rec = workload.NewRecorder(check.NewHistory(meta))
	r.env = &nemesis.Env{Fleet: r.fleet, Recorder: r.rec, Places: places(r.fleet)}
	r.began = time.Now()
	return r, nil
}

// skewClocks moves the clocks of a minority of nodes, chosen by the seed, a day forward or back for
// the whole run.
func (r *run) skewClocks() error {
	const day = 24 * time.Hour
	rnd := rand.New(rand.NewPCG(r.opts.Seed, 0xc10c))
	nodes := slices.Clone(r.fleet.Nodes)
	rnd.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	for _, n := range nodes[:(len(nodes)-1)/2] {
		by := day
		if rnd.IntN(2) == 0 {
			by = -day
		}
		if err := n.SetBaseSkew(by); err != nil {
			return err
		}
		r.logf("the clock of %s is off by %s", n.Name, by)
	}
	return nil
}

// close stops all processes of the run.
func (r *run) close() {
	if r.fleet != nil {
		r.fleet.Close()
	}
	r.net.Close()
}

// places returns the clients' location on each side.
func places(f *fleet.Fleet) (all []workload.Place) {
	names := map[string]string{}
	for _, n := range f.Nodes {
		names[n.RESPAddr()], names[n.ForwardAddr()] = n.Name, n.Name
	}
	for _, n := range f.Nodes {
		all = append(all, workload.Place{Side: n.Side, Own: n.RESPAddr(), Forward: n.ForwardAddr(), Names: names, Addrs: f.RESPAddrs()})
	}
	return all
}

// work runs clients and faults until the time is up.
func (r *run) work(ctx context.Context) error {
	kinds := r.opts.Faults
	if len(kinds) == 0 {
		kinds = r.defaultFaults()
	}
	schedule, err := nemesis.NewSchedule(r.opts.Seed, kinds, r.opts.Short)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, r.opts.Duration)
	defer cancel()
	watching, unwatch := context.WithCancel(context.Background())
	var watchers sync.WaitGroup
	watchers.Go(func() { r.watch(watching) })
	defer watchers.Wait()
	defer unwatch()
	pool := workload.Start(r.rec, workload.Options{
		Seed: r.opts.Seed, Places: r.env.Places, Workloads: r.opts.Workloads, Each: 2, Pace: time.Duration(r.opts.Nodes) * 14 * time.Millisecond,
	})
	defer pool.Stop()
	defer r.startBackups()()
	r.awaitService(nemesis.Step{Kinds: []string{"start"}})
	for ctx.Err() == nil {
		if !r.step(ctx, schedule.Next()) {
			break
		}
	}
	r.setNow("")
	return nil
}

// defaultFaults returns all kinds of faults that this binary supports.
func (r *run) defaultFaults() []string {
	if nemesis.ClocksWork(r.opts.Binary) {
		return nemesis.Names()
	}
	fmt.Fprintln(r.opts.Out, "the binary was not built with -tags faults: skipping clock faults")
	return nemesis.WithoutClocks()
}

// violate records a violation.
func (r *run) violate(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.violations = append(r.violations, fmt.Sprintf(format, args...))
}

// finish lets the cluster settle and reads all data from every node.
func (r *run) finish() {
	if err := r.quiesce(); err != nil {
		r.violate("the cluster did not settle: %v", err)
	}
	if err := r.readAll(); err != nil {
		r.violate("at the end: %v", err)
	}
	for _, fault := range r.fleet.Faults() {
		r.violate("%s", fault)
	}
	h := r.rec.History
	for _, n := range r.fleet.Nodes {
		for _, end := range n.ExitTimes() {
			h.AddFault(check.Fault{Node: n.Name, Kind: check.Ended, From: h.At(end), To: h.At(end)})
		}
	}
}

// quiesce heals the remaining faults and waits until every node has caught up.
func (r *run) quiesce() error {
	errs := []error{r.fleet.Net.RestoreAll()}
	for _, n := range r.fleet.Nodes {
		n.Resume()
		errs = append(errs, n.SetClock(0), n.Start())
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return r.fleet.AwaitCaughtUp(r.settle)
}

// file returns the path of an output file.
func (r *run) file(name string) string { return filepath.Join(r.opts.Dir, name) }

// base returns the name prefix of the run's output files.
func (r *run) base() string { return "seed" + strconv.FormatUint(r.opts.Seed, 10) }

// write creates a file with what fn writes.
func (r *run) write(name string, fn func(w io.Writer) error) (string, error) {
	f, err := os.Create(r.file(name))
	if err != nil {
		return "", err
	}
	return f.Name(), errors.Join(fn(f), f.Close())
}
