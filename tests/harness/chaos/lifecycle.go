//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/nemesis"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/harness/hashtag"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	// archiveDir is the name of the nodes' --backup-to in the output directory.
	archiveDir = "backups"
	// spareMemory is by how much maxmemory exceeds the busy queue and its overhead.
	spareMemory = 16 << 20
	// cycleTimeout is how long a run continues past its duration until a group has been removed and added again.
	cycleTimeout = 8 * time.Minute
	// lifecycleMovePace replaces movePace, which would leave no time for the other slots.
	lifecycleMovePace = 2 * time.Second
	// cancelOdds is the mean number of faults between two cancellations.
	cancelOdds = 5
	// After faultsPerChange faults, a change gets up to quietTime without any, because each restarts the queue's copy.
	faultsPerChange = 6
	quietTime       = 2 * time.Minute
)

// Lifecycle is like Run, for several groups that archive their logs. The last group is removed and replaced again
// and again during the faults, and takes a busy queue of the given size with it. The home group evicts throughout.
// At the end, the archive is restored to a random moment. Options.Backups does not apply.
func Lifecycle(ctx context.Context, opts Options, queueBytes int) (*Result, error) {
	maxMemory := queueBytes + queueBytes/4 + spareMemory
	opts.flags = []string{
		"--backup-to", filepath.Join(opts.Dir, archiveDir), "--maxmemory", fmt.Sprint(maxMemory),
		"--maxmemory-policy", []string{"volatile-lru", "volatile-ttl", "volatile-random", "volatile-lfu"}[opts.Seed%4],
	}
	opts.lifecycle, opts.RightClocks, opts.Untimed, opts.Backups = true, true, true, 0
	opts.Workloads = slices.DeleteFunc(slices.Clone(opts.Workloads), func(w check.Workload) bool {
		return expires(string(w)+":") || w == check.Messages // evictable, or refused by a removed group
	})
	if len(opts.Faults) == 0 {
		opts.Faults = nemesis.LifecycleNames()
	}
	r, err := newRun(opts)
	if err != nil {
		return nil, err
	}
	defer r.close()
	l := &lifecycle{run: r, rnd: rand.New(rand.NewPCG(opts.Seed, 0x11fe)), last: r.groups[len(r.groups)-1]}
	if err := l.prepare(queueBytes, maxMemory); err != nil {
		return nil, err
	}
	if err := r.work(ctx, l.inject); err != nil {
		return nil, err
	}
	r.finish()
	summary := l.checkData() + l.checkRestore()
	res, err := r.evaluate()
	res.Summary += summary
	return res, err
}

// lifecycle is a run of Lifecycle.
type lifecycle struct {
	*run
	rnd    *rand.Rand
	last   *fleet.Fleet // the group that comes and goes
	queue  *workload.BusyQueue
	filler workload.Filler

	from, to                           time.Time // of the faults
	removals, additions, cancellations int       // that have finished
}

func (l *lifecycle) queueSlot() int { return fixedSlot(len(l.groups) - 1) }

// prepare creates the queue in the last group, fills the home group, and waits for the archives.
func (l *lifecycle) prepare(queueBytes, maxMemory int) (err error) {
	l.queue, err = workload.NewBusyQueue("busy:"+hashtag.For(l.queueSlot()), queueBytes, l.ask)
	l.filler.Tag = hashtag.For(fixedSlot(0))
	for i := 0; i < maxMemory/workload.FillerSize && err == nil; i++ {
		err = proc.Poll(l.settle, func() error { return l.filler.Add(l.ask) })
	}
	return errors.Join(err, l.eachGroup(l.awaitArchive))
}

// inject alternates between faults and changes to the groups, which proceed during the next fault.
func (l *lifecycle) inject(ctx, timed context.Context, schedule *nemesis.Schedule) error {
	writing, stop := context.WithCancel(context.Background())
	var writers sync.WaitGroup
	writers.Go(func() { l.queue.Run(writing, l.rec, l.places[0]) })
	writers.Go(func() { l.filler.Run(writing, l.rec, l.places[1], l.fillerPace()) })
	defer writers.Wait()
	defer stop()
	overtime, cancel := context.WithTimeout(ctx, l.opts.Duration+cycleTimeout)
	defer cancel()
	l.from = time.Now()
	for faults := 0; ; faults++ {
		finished := l.removals + l.additions
		err := l.observe()
		for start := time.Now(); err == nil && faults >= faultsPerChange && finished == l.removals+l.additions; err = l.observe() {
			if !wait(overtime, time.Second) || time.Since(start) > quietTime {
				break
			}
		}
		if finished != l.removals+l.additions {
			faults = 0
		}
		if l.to = time.Now(); err != nil {
			l.violate("cannot replace group %s: %v", l.last.Group, err)
			return nil
		}
		if overtime.Err() != nil || timed.Err() != nil && l.additions > 0 {
			break
		}
		if err := l.request(); err != nil {
			l.violate("%v", err)
			return nil
		}
		if !l.step(overtime, schedule.Next()) {
			return nil
		}
	}
	if l.additions == 0 && ctx.Err() == nil {
		groups, _ := l.groups[0].Groups()
		l.violate("no group was removed and added again: %+v", groups)
	}
	// The final reads need all groups.
	err := errors.Join(l.groups[0].Admin("RAFT.GROUP", "CANCEL"), l.observe())
	if err == nil && l.removals > l.additions {
		err = l.request()
	}
	return err
}

// observe counts the change in progress if it has finished, and replaces the nodes of a removed group.
func (l *lifecycle) observe() error {
	var groups []proc.Group
	if err := proc.Poll(l.settle, func() (err error) {
		if err = l.groups[0].Nodes[0].Ready(); err == nil { // it then has the latest plan
			groups, err = l.groups[0].Groups()
		}
		return err
	}); err != nil {
		return err
	}
	i := slices.IndexFunc(groups, func(g proc.Group) bool { return g.Name == l.last.Group })
	switch adding := l.removals > l.additions; {
	case !adding && i < 0:
		l.removals++
		l.logf("removed %s", l.last.Group)
		return errors.Join(l.awaitArchive(l.last), l.last.Recreate(l.settle))
	case adding && i >= 0 && owns(groups[i], l.queueSlot()) && groups[i].Slots+2*workload.Slots >= groups[i].Planned:
		l.additions++
		l.logf("added %s", l.last.Group)
	}
	return nil
}

func owns(g proc.Group, slot int) bool {
	return slices.ContainsFunc(strings.Fields(g.Ranges), func(text string) bool {
		var first, last int
		_, _ = fmt.Sscanf(text, "%d-%d", &first, &last) // a single slot has no last
		return first <= slot && slot <= max(first, last)
	})
}

// request sends or repeats the change that is due, sometimes after canceling it. FORCE lets the home group evict.
func (l *lifecycle) request() error {
	home, name := l.groups[0], l.last.Group
	if l.rnd.IntN(cancelOdds) == 0 {
		if err := home.Admin("RAFT.GROUP", "CANCEL"); err != nil {
			return err
		}
		l.cancellations++
	}
	if l.removals > l.additions {
		return errors.Join(home.Admin("RAFT.GROUP", "ADD", name, l.last.Nodes[0].RaftAddr()),
			home.Admin("RAFT.GROUP", "MOVE", l.queueSlot(), l.queueSlot(), name, "FORCE"))
	}
	return proc.Poll(l.settle, func() error {
		_, err := l.ask("RAFT.GROUP", "REMOVE", name, "FORCE")
		if err != nil && strings.Contains(err.Error(), "no such group") { // it has just finished
			return nil
		}
		return err
	})
}

// checkData checks the queue and the evictions, and returns a line for the summary.
func (l *lifecycle) checkData() string {
	now := l.rec.History.Now()
	evicted, err := l.filler.Evicted(l.ask)
	if err = errors.Join(err, l.queue.Check(l.ask, now, now)); err != nil {
		l.violate("at the end: %v", err)
	} else if evicted == 0 || l.queue.Rotations() == 0 {
		l.violate("nothing was evicted, or the queue was idle")
	}
	return fmt.Sprintf("groups: %d removed, %d added, %d cancellations; %d jobs passed through the queue; %d keys were evicted\n",
		l.removals, l.additions, l.cancellations, l.queue.Rotations(), evicted)
}
