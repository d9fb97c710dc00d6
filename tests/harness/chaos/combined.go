//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/nemesis"
	"github.com/raftkv/raftkv/tests/harness/chaos/storm"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/harness/hashtag"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	// appUser is the restricted user of the clients.
	appUser = "app"
	// tightMemory is the maxmemory of Profile.Limits and Profile.Eviction. A full cache holds the filler keys of at least
	// ten seconds, so under volatile-lrm they go before any key of a workload, whose TTLs are under five.
	tightMemory = 32 << 20
	// tightHeap is the GOMEMLIMIT of Profile.Limits.
	tightHeap = "256MiB"
	// fullDuration is the default Options.Duration. A shorter run injects only the faults that it draws.
	fullDuration = 40 * time.Second
)

// Combined is like Run, for a cluster with the features of DrawProfile(opts.Seed). previous is the binary of the previous
// release, which only Profile.Upgrade needs. At the end, it also restores the archive and a backup, and checks the
// status that it has sampled. Options.Groups and Encrypt do not apply.
func Combined(ctx context.Context, opts Options, previous string) (*Result, error) {
	c := &combined{Profile: DrawProfile(opts.Seed)}
	fmt.Fprintf(opts.Out, "configuration: %s\n", c.Profile)
	if c.Upgrade && previous == "" {
		return nil, errors.New("an upgrade needs the binary of the previous release in " + proc.PreviousEnv)
	}
	known := c.Profile.faults()
	if i := slices.IndexFunc(opts.Faults, func(name string) bool { return !slices.Contains(known, name) }); i >= 0 {
		return nil, fmt.Errorf("this configuration has no fault %q; choose from %s", opts.Faults[i], strings.Join(known, ", "))
	}
	if len(opts.Faults) == 0 {
		opts.Faults = known
	}
	bothStores := c.Bolt && c.Encryption
	if bothStores {
		c.Bolt = opts.Seed%2 == 0
		c.Encryption = !c.Bolt
	}
	var err error
	if c.run, err = newRun(c.configure(opts, previous)); err != nil {
		return nil, err
	}
	defer c.close()
	c.status = newStatusLog(c.run)
	if bothStores {
		c.refuseEncryptedBolt()
	}
	if err := c.prepare(); err != nil {
		return nil, err
	}
	var summary string
	if err := c.work(ctx); err != nil {
		c.violate("%v", err)
	} else if c.Promotion {
		if summary, err = c.promote(ctx); err != nil {
			c.violate("the promotion: %v", err)
		}
	}
	summary += c.conclude() + c.checkStorm()
	res, err := c.evaluate()
	res.Summary += summary
	return res, err
}

// combined is a run of Combined.
type combined struct {
	*run
	Profile
	filler workload.Filler
	status *statusLog
	storm  *storm.Overlay // nil until the storm starts
}

// configure returns the options with which the cluster starts.
func (c *combined) configure(opts Options, previous string) Options {
	opts.profile, opts.RightClocks, opts.Short, opts.volumes = &c.Profile, !c.Clocks, true, c.Permanent
	opts.Groups, opts.Encrypt, opts.tiering = 1, c.Encryption && !c.Upgrade, c.Tiering
	if c.Groups {
		opts.Groups = 2
	}
	if c.Groups && !c.Permanent && !(c.Upgrade && c.Promotion) && opts.Seed/4%2 == 1 { // the others are too slow on two cores
		opts.Groups = 3
	}
	if c.Upgrade {
		opts.release = previous
	}
	for _, o := range []struct {
		check.Workload
		on bool
	}{{check.HTTP, c.HTTP}, {check.Series, c.Series}} {
		if o.on && !slices.Contains(opts.Workloads, o.Workload) {
			opts.Workloads = append(slices.Clip(opts.Workloads), o.Workload)
		}
	}
	if c.Storm { // its loads keep the machine busy
		opts.Untimed = true
	}
	if c.Storm && c.Eviction { // the storm's keys displace all keys with a TTL
		opts.Workloads = slices.DeleteFunc(slices.Clone(opts.Workloads), func(w check.Workload) bool { return expires(string(w) + ":") })
	}
	if opts.Untimed { // a stall is no reason for an election
		opts.flags = append(opts.flags, "--network", "wan")
	}
	if c.Bolt {
		opts.flags = append(opts.flags, "--log-store", "bolt")
	}
	if c.Archive {
		opts.flags = append(opts.flags, "--backup-to", filepath.Join(opts.Dir, archiveDir))
	}
	if c.Limits {
		opts.env = append(opts.env, "GOMEMLIMIT="+tightHeap)
	}
	return opts
}

// learners returns the number of nodes that join as learners.
func (r *run) learners() int {
	if r.opts.profile == nil || !r.opts.profile.hasLearners() {
		return 0
	}
	return r.opts.Groups
}

// prepare creates the users and the indexes, fills the cache and waits for the archive.
func (c *combined) prepare() error {
	home := c.groups[0]
	var errs []error
	if c.Users {
		errs = append(errs, home.Admin(append([]any{"ACL", "SETUSER", appUser, "on", ">" + password}, workload.Permissions()...)...), c.lockOut())
	}
	errs = append(errs, c.createIndexes())
	if c.Eviction {
		errs = append(errs, home.Admin("CONFIG", "SET", "maxmemory", tightMemory, "maxmemory-policy", "volatile-lru"), c.fill())
	}
	if c.Archive {
		errs = append(errs, c.eachGroup(c.awaitArchive))
	}
	return errors.Join(errs...)
}

func (c *combined) fill() (err error) {
	c.filler.Tag = hashtag.For(fixedSlot(0))
	for i := 0; i < tightMemory/workload.FillerSize && err == nil; i++ {
		err = proc.Poll(c.settle, func() error { return c.filler.Add(c.ask) })
	}
	return err
}

// work runs the clients and the faults. The workloads that releaseRuns excludes start after the upgrade.
func (c *combined) work(ctx context.Context) error {
	defer c.setNow("")
	defer c.startTiering()()
	defer c.startWatchers()()
	defer c.status.start(c.Archive)()
	defer c.startBackups()()
	if c.Eviction {
		defer background(func(ctx context.Context) { c.filler.Run(ctx, c.rec, c.places[1], c.fillerPace()) })()
	}
	late, duration := c.opts.Workloads, c.opts.Duration
	if c.Upgrade {
		late = slices.DeleteFunc(slices.Clone(late), c.releaseRuns)
		defer c.startClients(slices.DeleteFunc(slices.Clone(c.opts.Workloads), func(w check.Workload) bool { return !c.releaseRuns(w) })).Stop()
		if err := c.upgrade(ctx, duration/2); err != nil {
			return fmt.Errorf("the upgrade: %w", err)
		}
		duration /= 2
	}
	if err := c.limitMemory(); err != nil {
		return fmt.Errorf("limiting the memory: %w", err)
	}
	if err := c.enableNewFeatures(); err != nil {
		return err
	}
	if c.Users {
		defer c.startIntruders()()
	}
	defer c.startClients(late).Stop()
	defer c.awaitAborts()
	defer c.startStorm()()
	if err := c.injectShort(ctx, duration); err != nil {
		return err
	}
	if err := c.injectLate(ctx); err != nil || !c.Permanent {
		return err
	}
	return c.injectPermanent(ctx)
}

// injectShort injects short faults for a time, and at least during the storm's first round.
// With Profile.Clocks, every other step starts with a clock fault.
func (c *combined) injectShort(ctx context.Context, duration time.Duration) error {
	schedule, err := nemesis.NewSchedule(c.opts.Seed, c.opts.Faults, c.opts.Short)
	if err != nil {
		return err
	}
	steps := 0
	next := func() nemesis.Step {
		if steps++; c.Clocks && steps%2 == 1 {
			return schedule.NextWithClock()
		}
		return schedule.Next()
	}
	err = c.inject(ctx, next, duration)
	for err == nil && ctx.Err() == nil && c.Storm && !c.storm.Warm() {
		err = c.inject(ctx, next, duration/4)
	}
	return err
}

// injectLate injects each fault for late writes that the run allows and has not drawn.
func (c *combined) injectLate(ctx context.Context) error {
	for _, kind := range nemesis.LateNames() {
		if slices.Contains(c.opts.Faults, kind) && c.lacks(ctx, kind) && !c.step(ctx, nemesis.Step{Kinds: []string{kind}, Seed: c.opts.Seed}) {
			return errNoService
		}
	}
	return nil
}

// lacks reports whether the run should add a fault that it has not drawn. A run draws only about a dozen of more than
// fifty kinds, so even ten seeds would often miss a given one.
func (c *combined) lacks(ctx context.Context, kind string) (lacks bool) {
	c.locked(func() { lacks = c.run.faults[kind] == 0 })
	return lacks && c.opts.Duration >= fullDuration && ctx.Err() == nil
}

// injectPermanent runs one step of permanent faults, and one more for each minute of Options.Duration. It adds a step
// with stalls and one with distances, unless the earlier steps had them.
func (c *combined) injectPermanent(ctx context.Context) error {
	planner, err := nemesis.NewPlanner(c.opts.Seed, nil)
	if err != nil {
		return err
	}
	for i := range uint64(1 + c.opts.Duration/time.Minute) {
		if ctx.Err() == nil && !c.permanentStep(ctx, planner, c.opts.Seed<<16+i) {
			return errNoService
		}
	}
	for _, kind := range []string{"stall", "distance"} {
		if planner, err = nemesis.NewPlanner(c.opts.Seed, []string{kind}); err != nil {
			return err
		}
		if c.lacks(ctx, kind) && !c.permanentStep(ctx, planner, c.opts.Seed) {
			return errNoService
		}
	}
	return nil
}

// awaitAborts gives the clients of a short run the time to test each limit. evaluate reports those that they miss.
func (c *combined) awaitAborts() {
	for start := time.Now(); c.lowLimits.Load() && time.Since(start) < c.settle; time.Sleep(watchPause) {
		if _, err := check.Aborts(c.rec.History.Ops(), workload.LimitNames()); err == nil {
			return
		}
	}
}

// releaseRuns reports whether a workload can run on the released binary, before the upgrade. With eviction, workloads
// whose keys expire cannot: until the policy changes to volatile-lrm after the upgrade, any key with a TTL may be
// evicted.
func (c *combined) releaseRuns(w check.Workload) bool {
	return !c.Eviction || !expires(string(w)+":")
}

var errNoService = errors.New("the run ended early, because service did not recover")

// inject follows a schedule for a time.
func (c *combined) inject(ctx context.Context, next func() nemesis.Step, duration time.Duration) error {
	c.setNow("")
	ok := c.awaitService(nemesis.Step{Kinds: []string{"start"}})
	timed, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	for ok && timed.Err() == nil {
		step := next()
		if step.MayRestart() {
			c.awaitRightTime()
		}
		ok = c.step(timed, step)
	}
	if !ok {
		return errNoService
	}
	c.awaitRightTime() // every later phase restarts nodes
	return nil
}

// enableNewFeatures turns on the options that follow the upgrade, apart from encryption.
func (c *combined) enableNewFeatures() error {
	c.setNow("starting the new features")
	c.httpCommands.Store(c.HTTP)
	var errs []error
	if c.Eviction {
		errs = append(errs, c.groups[0].Admin("CONFIG", "SET", "maxmemory-policy", "volatile-lrm"))
	}
	if c.Limits && c.testsLimits() {
		errs = append(errs, c.lowerLimits(tightMemory))
	}
	if c.hasLearners() {
		errs = append(errs, c.addLearners())
	}
	return errors.Join(errs...)
}

// addLearners adds a learner to each group.
func (c *combined) addLearners() error {
	defer func() { c.serving = len(c.fleet.Nodes) }()
	return c.eachGroup(func(g *fleet.Fleet) error {
		return g.AddLearner(c.fleet.Nodes[c.serving+slices.Index(c.groups, g)], c.settle)
	})
}

// conclude makes the final checks, and returns lines for the summary.
func (c *combined) conclude() string {
	for _, n := range c.fleet.Nodes { // the status reports a wrong clock
		if err := n.SetBaseSkew(0); err != nil {
			c.violate("%v", err)
		}
	}
	if !c.Archive {
		c.reconfigure(func(o *fleet.Options) {
			o.Flags = slices.Concat(o.Flags, []string{"--backup-to", c.file(archiveDir)})
		})
		if err := c.restartAll(); err != nil {
			c.violate("turning on the archive: %v", err)
		}
	}
	c.finish()
	summary := c.checkEvictions() + c.checkWorkloadsRan()
	if err := c.eachGroup(c.awaitArchive); err != nil {
		c.violate("at the end: %v", err)
	}
	summary += c.status.check()
	summary += c.checkCopy("archive", c.restoreArchive) + c.checkCopy("backup", c.restoreBackup)
	if c.Archive && !c.Clocks { // a point in time needs the right clocks
		summary += c.checkHealthyMoment()
	}
	return summary
}

// checkWorkloadsRan checks that the drawn workloads have had operations to check, and returns a line for the summary.
func (c *combined) checkWorkloadsRan() string {
	tallies, posted := c.rec.Tallies(), map[check.Outcome]int{}
	for _, op := range c.rec.History.Ops() {
		if op.HTTP && op.Workload != check.HTTP {
			posted[op.Outcome]++
		}
	}
	for _, w := range c.opts.Workloads {
		if tallies[w].OK == 0 && (c.routes() || w != check.Pipelines && w != check.Census) {
			c.violate("no operation of the workload %s succeeded", w)
		}
	}
	if !c.HTTP {
		return ""
	}
	if posted[check.OK] == 0 {
		c.violate("no command over HTTP succeeded")
	}
	return fmt.Sprintf("commands over HTTP: %d ok, %d failed, %d unknown\n", posted[check.OK], posted[check.Failed], posted[check.Unknown])
}

func (c *combined) checkEvictions() string {
	if !c.Eviction {
		return ""
	}
	evicted, err := c.filler.Evicted(c.ask)
	if err != nil || evicted == 0 {
		c.violate("%d keys were evicted (error: %v)", evicted, err)
	}
	return fmt.Sprintf("eviction: %d keys were evicted\n", evicted)
}
