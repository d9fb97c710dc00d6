//go:build linux

// Package chaos runs a real cluster under faults and checks what clients see. Each node is a
// process on a host of its own (tests/harness/chaos/network, fleet). Clients work next to every node
// (workload), the seed decides which faults come when (nemesis), and package check examines
// the clients' history at the end. No acknowledged write may be lost, no read may be stale, no
// two replicas may differ, and after each fault the service must be back within ServiceLimit.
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

// ServiceLimit is how soon the service must be back after a fault is healed.
const ServiceLimit = 10 * time.Second

// settleTime limits the wait for whatever must succeed before a run can go on.
const settleTime = time.Minute

// Options say what to run. Binary and Dir must exist.
type Options struct {
	Binary    string
	Dir       string // for everything that the run writes
	Nodes     int
	Seed      uint64
	Duration  time.Duration // of the faults, without forming the cluster and checking
	Workloads []check.Workload
	Faults    []string // kinds; if empty, all that the binary supports
	Short     bool     // short faults, for a test
	// RightClocks leaves all clocks right at the start. A leader whose clock is off hands over.
	RightClocks bool
	Planted     string // bugs to switch on in the nodes, as RAFTKV_FAULT has them
	// Backups is the pause between two backups; with 0 there are none.
	Backups time.Duration
	// Untimed accepts any recovery within settleTime instead of ServiceLimit, for a busy machine.
	Untimed bool
	Out     io.Writer

	flags, env []string // added to those of the nodes
}

// Result is the result of a run.
type Result struct {
	Violations []string // everything that must not happen and did
	Files      []string // written for people to look at
	Summary    string
}

// run is a run in progress.
type run struct {
	opts   Options
	settle time.Duration // settleTime, but in tests
	net    *network.Network
	fleet  *fleet.Fleet
	rec    *workload.Recorder
	env    *nemesis.Env
	began  time.Time

	mu         sync.Mutex
	violations []string         // guarded by mu
	faults     map[string]int   // guarded by mu; by kind
	now        string           // guarded by mu; the current step
	back       []unavailability // guarded by mu
	skipped    int              // guarded by mu; faults that could not be made
	backups    backupCount      // guarded by mu
	log        strings.Builder  // guarded by mu
}

// unavailability is how long it took until the service was back after a step.
type unavailability struct {
	step nemesis.Step
	took time.Duration
}

// Run runs a cluster under faults. It returns an error if it could not; the Result says whether
// the cluster misbehaved. When ctx ends, so do the faults, and the history up to then is
// checked.
func Run(ctx context.Context, opts Options) (*Result, error) {
	r, err := begin(opts)
	if err != nil {
		return nil, err
	}
	defer r.close()
	if err := r.work(ctx); err != nil {
		return nil, err
	}
	r.finish()
	return r.judge()
}

// begin makes the network and the cluster.
func begin(opts Options) (r *run, err error) {
	logging.Disable() // go-redis logs each node that is cut off or killed
	r = &run{opts: opts, settle: settleTime, faults: map[string]int{}, began: time.Now()}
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
		if err := r.missetClocks(); err != nil {
			r.close()
			return nil, err
		}
	}
	if err := r.fleet.Start(settleTime); err != nil {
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

// missetClocks sets the clocks of a minority of the nodes, which the seed picks, a day ahead or
// back for the whole run.
func (r *run) missetClocks() error {
	const day = 24 * time.Hour
	rnd := rand.New(rand.NewPCG(r.opts.Seed, 0xc10c))
	nodes := slices.Clone(r.fleet.Nodes)
	rnd.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	for _, n := range nodes[:(len(nodes)-1)/2] {
		by := day
		if rnd.IntN(2) == 0 {
			by = -day
		}
		if err := n.Misset(by); err != nil {
			return err
		}
		r.logf("the clock of %s is off by %s", n.Name, by)
	}
	return nil
}

// close ends every process of the run.
func (r *run) close() {
	if r.fleet != nil {
		r.fleet.Close()
	}
	r.net.Close()
}

// places are the clients' hosts, one for each side.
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
	crew := workload.Start(r.rec, workload.Options{
		Seed: r.opts.Seed, Places: r.env.Places, Workloads: r.opts.Workloads, Each: 2, Pace: time.Duration(r.opts.Nodes) * 14 * time.Millisecond,
	})
	defer crew.Stop()
	defer r.keepBackingUp()()
	r.awaitService(nemesis.Step{Kinds: []string{"start"}})
	for ctx.Err() == nil {
		if !r.step(ctx, schedule.Next()) {
			break
		}
	}
	r.setNow("")
	return nil
}

// defaultFaults are all kinds of faults that this binary supports.
func (r *run) defaultFaults() []string {
	if nemesis.ClocksWork(r.opts.Binary) {
		return nemesis.Names()
	}
	fmt.Fprintln(r.opts.Out, "the binary was not built with -tags faults: no clock is set")
	return nemesis.WithoutClocks()
}

// violate notes something that must not happen.
func (r *run) violate(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.violations = append(r.violations, fmt.Sprintf(format, args...))
}

// finish brings the cluster back to rest and reads everything from every node.
func (r *run) finish() {
	if err := r.rest(); err != nil {
		r.violate("the cluster did not come to rest: %v", err)
	}
	if err := r.readAll(); err != nil {
		r.violate("at the end: %v", err)
	}
	for _, fault := range r.fleet.Faults() {
		r.violate("%s", fault)
	}
	h := r.rec.History
	for _, n := range r.fleet.Nodes {
		for _, end := range n.Ends() {
			h.AddFault(check.Fault{Node: n.Name, Kind: check.Ended, From: h.At(end), To: h.At(end)})
		}
	}
}

// rest heals what is left, and waits until every node has all data.
func (r *run) rest() error {
	errs := []error{r.fleet.Net.MendAll()}
	for _, n := range r.fleet.Nodes {
		n.Resume()
		errs = append(errs, n.SetClock(0), n.Start())
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return r.fleet.AwaitCaughtUp(r.settle)
}

// file is the path of a file that the run writes.
func (r *run) file(name string) string { return filepath.Join(r.opts.Dir, name) }

// base is the beginning of the names of a run's files.
func (r *run) base() string { return "seed" + strconv.FormatUint(r.opts.Seed, 10) }

// write creates a file with what fn writes.
func (r *run) write(name string, fn func(w io.Writer) error) (string, error) {
	f, err := os.Create(r.file(name))
	if err != nil {
		return "", err
	}
	return f.Name(), errors.Join(fn(f), f.Close())
}
