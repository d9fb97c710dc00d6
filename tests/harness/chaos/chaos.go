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
	"cmp"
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
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/nemesis"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/harness/hashtag"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// RecoveryTimeout is the time allowed for service to recover after a fault is healed. A long fault
// allows half its duration.
const RecoveryTimeout = 10 * time.Second

// settleTimeout bounds each wait that must succeed before a run can continue.
const settleTimeout = time.Minute

// Options configures a run. Binary and Dir must exist.
type Options struct {
	Binary    string
	Dir       string // output directory
	Nodes     int    // in each group
	Groups    int    // with more than one, slots move throughout the run
	Seed      uint64
	Duration  time.Duration // of the fault phase, excluding cluster startup and checking
	Workloads []check.Workload
	Faults    []string // kinds; if empty, all that the binary supports
	Short     bool     // short faults, for a test
	// RightClocks disables the initial clock skew, which makes a skewed leader transfer leadership.
	RightClocks bool
	Planted     string // bugs to enable in the nodes, in RAFTKV_FAULT format
	// Pace, if set, replaces the mean pause between a client's requests.
	Pace time.Duration
	// Backups is the interval between backups; 0 disables them.
	Backups time.Duration
	// Untimed relaxes RecoveryTimeout to settleTimeout, for busy machines.
	Untimed bool
	// Encrypt runs the nodes with encryption, and makes each restart a key rotation.
	Encrypt bool
	// RoundTrip is added between any two nodes. From a few milliseconds, log entries overlap.
	RoundTrip time.Duration
	Out       io.Writer

	flags, env []string // extra flags and environment for the nodes
	lifecycle  bool     // set by Lifecycle
	volumes    bool     // the nodes' disks can be slow, hung or full, and their files can stall
	auditLog   bool     // needs volumes
	tiering    bool     // each start of a node has another budget for data tiering, or none
	profile    *Profile // set by Combined
	release    string   // the binary that the nodes run first, if not Binary
}

// Result is the result of a run.
type Result struct {
	Violations []string
	Files      []string // reports and pictures written by the run
	Summary    string
	Unknown    check.UnknownWrites
	Outages    Outages // only from Liveness
	Places     Places  // only with permanent faults
}

// run is a run in progress.
type run struct {
	opts       Options
	settle     time.Duration // settleTimeout, unless a test overrides it
	net        *network.Network
	fleet      *fleet.Fleet   // all nodes
	groups     []*fleet.Fleet // the home group first
	rec        *workload.Recorder
	places     []workload.Place // by node
	serving    int              // the number of places whose nodes have joined; learners come last
	envs       []*nemesis.Env   // by group
	began      time.Time
	setupMoves int // the moves that distributed the slots before the clients started
	tiered     tieringRun

	refusedIntrusions atomic.Int64
	scriptTurns       atomic.Int64 // loop iterations of the slow script, or 0 if the run has none
	lowLimits         atomic.Bool  // the limits of workload.LowerLimits are in force
	httpCommands      atomic.Bool  // the clients send some of their commands over HTTP
	impaired          atomic.Bool  // permanent faults are in force

	mu         sync.Mutex
	violations []string         // guarded by mu
	faults     map[string]int   // guarded by mu; by kind
	now        string           // guarded by mu; the current step
	recoveries []unavailability // guarded by mu
	outages    Outages          // guarded by mu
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
	if err := r.work(ctx, r.injectFaults); err != nil {
		return nil, err
	}
	r.finish()
	return r.evaluate()
}

// newRun creates the network and starts the cluster.
func newRun(opts Options) (r *run, err error) {
	logging.Disable() // go-redis logs each node that is cut off or killed
	r = &run{opts: opts, settle: settleTimeout, faults: map[string]int{}, began: time.Now()}
	r.serving = opts.Nodes * max(opts.Groups, 1)
	if r.net, err = network.New(r.serving + r.learners()); err != nil {
		return nil, err
	}
	if opts.RoundTrip > 0 {
		if err := r.net.Delay(opts.RoundTrip); err != nil {
			r.close()
			return nil, err
		}
	}
	nodes, err := r.fleetOptions()
	if err == nil {
		r.fleet, err = fleet.New(r.net, nodes)
	}
	if err != nil {
		r.close()
		return nil, err
	}
	if err := r.start(); err != nil {
		r.close()
		return nil, fmt.Errorf("the cluster did not form: %w", err)
	}
	meta := check.Meta{Seed: opts.Seed, Notes: map[string]string{"duration": opts.Duration.String(), "planted": opts.Planted}}
	meta.Busy = opts.profile != nil && opts.Untimed
	for _, n := range r.fleet.Nodes {
		meta.Nodes = append(meta.Nodes, n.Name)
	}
	r.rec = workload.NewRecorder(check.NewHistory(meta))
	r.places = r.newPlaces(nodes)
	for i, g := range r.groups {
		e := &nemesis.Env{Fleet: g, Recorder: r.rec, Places: r.places}
		if r.sharded() {
			e.Groups, e.Tag, e.Breakpoints = r.groups, hashtag.For(fixedSlot(i)), r.file(breakpoints)
		}
		r.envs = append(r.envs, e)
	}
	r.began = time.Now()
	return r, nil
}

// fleetOptions returns the nodes' first options, and creates the keys and certificates that they name.
func (r *run) fleetOptions() (nodes fleet.Options, err error) {
	o := r.opts
	nodes = fleet.Options{Binary: o.Binary, Release: o.release, Dir: o.Dir, Flags: o.flags, Password: password, Forward: true}
	nodes.Volumes, nodes.Stalls, nodes.AuditLog, nodes.Ordinary = o.volumes, o.volumes, o.auditLog, !nemesis.ClocksWork(o.Binary)
	nodes.Env = append(slices.Clone(o.env), "RAFTKV_FAULT_BREAK="+r.file(breakpoints))
	if o.tiering {
		nodes.Tiering = &proc.TieringRotation{Always: o.profile != nil && o.profile.Storm}
	}
	if o.Planted != "" {
		nodes.Env = append(nodes.Env, "RAFTKV_FAULT="+o.Planted)
	}
	if p := o.profile; p != nil {
		if nodes.Forward = p.Forwarding; !p.Users {
			nodes.Password = ""
		}
		if p.TLS {
			nodes.Certs, err = fleet.NewCerts(o.Binary, r.file("certs"))
		}
	}
	if o.Encrypt && err == nil {
		nodes.Keys, err = proc.NewKeyRotation(o.Binary, o.Dir)
	}
	return nodes, err
}

// start starts the cluster's voters.
func (r *run) start() error {
	if r.sharded() {
		return r.startGroups()
	}
	r.groups = []*fleet.Fleet{r.voters()}
	if err := r.skewClocks(r.groups[0]); err != nil {
		return err
	}
	return r.groups[0].Start(settleTimeout)
}

// voters returns the nodes that start the cluster. No learner may have joined yet.
func (r *run) voters() *fleet.Fleet {
	return &fleet.Fleet{Nodes: r.fleet.Nodes[:r.serving], Net: r.net}
}

// skewClocks moves the clocks of a minority of nodes, chosen by the seed, a day forward or back for
// the whole run.
func (r *run) skewClocks(group *fleet.Fleet) error {
	if r.opts.RightClocks {
		return nil
	}
	const day = 24 * time.Hour
	rnd := rand.New(rand.NewPCG(r.opts.Seed, 0xc10c+uint64(group.Nodes[0].Index)))
	nodes := slices.Clone(group.Nodes)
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

// newPlaces returns the clients' location on each side.
func (r *run) newPlaces(nodes fleet.Options) (all []workload.Place) {
	f, names := r.fleet, map[string]string{}
	for _, n := range f.Nodes {
		names[n.RESPAddr()], names[n.ForwardAddr()], names[n.HTTPAddr()] = n.Name, n.Name, n.Name
	}
	for _, n := range f.Nodes {
		p := workload.Place{
			Side: n.Side, Own: n.RESPAddr(), HTTP: n.HTTPAddr(), Names: names, Addrs: f.RESPAddrs(), Sharded: r.sharded(),
			Password: nodes.Password, TLS: nodes.Certs.Client(),
		}
		if nodes.Forward {
			p.Forward = n.ForwardAddr()
		}
		if r.opts.profile != nil && r.opts.profile.Users {
			p.User = appUser
		}
		p.LowMemory = r.opts.profile != nil && r.opts.profile.Storm
		all = append(all, p)
	}
	return all
}

// work runs clients and faults until the time is up.
func (r *run) work(ctx context.Context, inject func(ctx, timed context.Context, schedule *nemesis.Schedule) error) error {
	kinds := r.opts.Faults
	if len(kinds) == 0 {
		kinds = r.defaultFaults()
	}
	schedule, err := nemesis.NewSchedule(r.opts.Seed, kinds, r.opts.Short)
	if err != nil {
		return err
	}
	if r.testsLimits() {
		if err := r.lowerLimits(400 << 20); err != nil {
			return err
		}
	}
	if slices.Contains(r.opts.Workloads, check.Search) {
		if err := r.createIndexes(); err != nil {
			return err
		}
	}
	if err := r.lockOut(); err != nil {
		return err
	}
	if !r.opts.volumes { // see startClients
		defer r.startIntruders()()
	}
	defer r.startTiering()()
	timed, cancel := context.WithTimeout(ctx, r.opts.Duration)
	defer cancel()
	defer r.startWatchers()()
	defer r.startClients(r.opts.Workloads).Stop()
	defer r.startBackups()()
	r.awaitService(nemesis.Step{Kinds: []string{"start"}})
	defer r.setNow("")
	return inject(ctx, timed, schedule)
}

func (r *run) lowerLimits(maxMemory int) error {
	err := r.groups[0].Admin(workload.LowerLimits(maxMemory)...)
	r.lowLimits.Store(err == nil)
	return err
}

func (r *run) createIndexes() error {
	admin := r.places[0]
	admin.User = ""
	return proc.Poll(settleTimeout, func() error { return workload.CreateIndexes(r.rec, admin) })
}

// startWatchers records the leaders and moves slots until stop is called.
func (r *run) startWatchers() (stop func()) {
	var tasks []func(context.Context)
	for _, g := range r.groups {
		tasks = append(tasks, func(ctx context.Context) { r.watch(ctx, g) })
	}
	if r.sharded() {
		tasks = append(tasks, r.moveSlots)
	}
	return background(tasks...)
}

func (r *run) startClients(workloads []check.Workload) *workload.Pool {
	places := r.places
	if r.opts.lifecycle { // the last group comes and goes
		places = places[:len(places)-r.opts.Nodes]
	}
	each, pace := 2, time.Duration(len(r.places))*14*time.Millisecond
	if r.opts.profile != nil && (r.opts.Untimed || r.sharded()) { // more clients saturate two cores, and every probe times out
		each = 1
	}
	if r.opts.volumes { // this process also serves the disks and the impaired links
		each, pace = 1, 8*pace
	}
	if r.opts.volumes && r.opts.profile != nil { // its short faults need more operations
		pace /= 2
	}
	return workload.Start(r.rec, workload.Options{
		Seed: r.opts.Seed, Places: places, Workloads: workloads, Each: each, Pace: cmp.Or(r.opts.Pace, pace),
		LowLimits: &r.lowLimits, HTTPCommands: &r.httpCommands,
	})
}

// fillerPace returns the pause between filler keys. With volumes it is longer, like that of the clients: a node that
// restarts with tiering writes every filler key in its log to a disk that this process serves.
func (r *run) fillerPace() time.Duration {
	if r.opts.volumes {
		return 400 * time.Millisecond
	}
	return 100 * time.Millisecond
}

// injectFaults follows the schedule until timed is done.
func (r *run) injectFaults(ctx, timed context.Context, schedule *nemesis.Schedule) error {
	if r.sharded() && len(r.opts.Faults) == 0 && nemesis.ClocksWork(r.opts.Binary) {
		return r.stepWithKills(ctx, timed, schedule)
	}
	for timed.Err() == nil {
		if !r.step(timed, schedule.Next()) {
			break
		}
	}
	return nil
}

// testsLimits reports whether the run has transactions that exceed the cluster's limits.
func (r *run) testsLimits() bool {
	return !r.opts.lifecycle && slices.Contains(r.opts.Workloads, check.ListAppend)
}

// defaultFaults returns all kinds of faults that this binary supports.
func (r *run) defaultFaults() []string {
	names := nemesis.Names()
	if r.sharded() {
		names = nemesis.ShardedNames()
	}
	if nemesis.ClocksWork(r.opts.Binary) {
		return names
	}
	fmt.Fprintln(r.opts.Out, "the binary was not built with -tags faults: skipping the faults of clocks and moves")
	return slices.DeleteFunc(names, nemesis.NeedsFaultsTag)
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
	r.checkBallast()
	if err := r.readAll(); err != nil {
		r.violate("at the end: %v", err)
	}
	if err := r.fleet.AwaitRekeyed(r.settle); err != nil {
		r.violate("a key rotation did not finish: %v", err)
	}
	for _, fault := range r.fleet.Faults() {
		r.violate("%s", fault)
	}
	h := r.rec.History
	for _, n := range r.fleet.Nodes {
		for _, exit := range n.Exits() {
			h.AddFault(check.Fault{Node: n.Name, Kind: check.Ended, From: h.At(exit.Time), To: h.At(exit.Time)})
		}
	}
}

// quiesce heals the remaining faults and waits until every node has caught up.
func (r *run) quiesce() error {
	errs := []error{r.fleet.Net.RestoreAll()}
	for _, n := range r.fleet.Nodes[:r.serving] {
		n.Resume()
		errs = append(errs, n.SetClock(0), n.Start())
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if r.sharded() {
		if err := r.groups[0].AwaitBalanced(r.settle); err != nil {
			return err
		}
	}
	return r.eachGroup(func(g *fleet.Fleet) error { return g.AwaitCaughtUp(r.settle) })
}

// eachGroup calls fn for all groups concurrently.
func (r *run) eachGroup(fn func(*fleet.Fleet) error) error {
	errs := make([]error, len(r.groups))
	var calls sync.WaitGroup
	for i, g := range r.groups {
		calls.Go(func() { errs[i] = fn(g) })
	}
	calls.Wait()
	return errors.Join(errs...)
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
