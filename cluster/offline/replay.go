package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
)

// replay loads a snapshot into r.machine and applies the entries that the plan keeps, committed or
// not.
func (r *Recovery) replay() error {
	s, err := r.checkPlan()
	if err != nil {
		return err
	}
	if r.base.coldDamage && len(r.plan.Skip) > 0 {
		return errSkipWithDamage
	}
	var known *outcomes
	first := r.plan.firstEdit(r.Report.Last().Index)
	// Commands that follow the first edited entry can have been acknowledged only if some node
	// applied that entry.
	dependent := s.lastKeptWrite >= first && r.wasApplied(s, first)
	if dependent {
		if known, err = r.learnOutcomes(first, s.lastKeptWrite); err != nil {
			return err
		}
	}
	end := cmp.Or(r.plan.Until, r.Report.Last().Index)
	r.plan.progressf("Replaying the log from index %d to %d.", r.base.Index, end)
	e := &editor{plan: &r.plan, first: first, dependent: dependent, known: known, shards: &s.shards}
	if dependent {
		if err := r.eachEntry(func(l *raft.Log) error { return e.collectChunks(l, r.base.Index) }); err != nil {
			return err
		}
	}
	pass := replayPass{selects: r.plan.keeps, edit: e.edit, apply: e.apply}
	if r.base.coldDamage {
		pass.apply = func(_ *fsm.Machine, at fsm.Position, b *entry.Batch) { r.salvage.Apply(at, b) }
	}
	if r.machine, err = r.replayWith(pass); err != nil {
		return err
	}
	r.dropLostKeys()
	r.warnAboutOutcomes(e)
	return r.checkShards(&s.shards)
}

// learnOutcomes replays the unedited log up to index last, and records the outcomes of the entries
// in [first, last]. It returns nil if an entry that the plan skips cannot be applied on this host.
func (r *Recovery) learnOutcomes(first, last uint64) (*outcomes, error) {
	if s := r.Report.Crashes.Suspect; r.plan.skipsIn(s.Index) && s.Index <= last && r.plan.Retry != s.Index {
		return nil, nil
	}
	r.plan.progressf("A node has applied entry %d, so later commands may depend on it. Replaying it on a temporary copy of the state to learn which of those commands took effect. "+
		"If that does not finish, interrupt it and run recover again: the next run omits this step.", first)
	known := &outcomes{first: first, entries: map[uint64]outcome{}}
	_, err := r.replayWith(replayPass{selects: func(index uint64) bool { return index <= last }, apply: known.apply})
	debug.FreeOSMemory() // so that the next replay does not need memory for two copies
	if failed, ok := errors.AsType[*applyError](err); ok && r.plan.skipsIn(failed.index) {
		return nil, nil
	}
	return known, err
}

// warnAboutOutcomes adds notes on later commands whose outcome may differ from what clients saw.
func (r *Recovery) warnAboutOutcomes(e *editor) {
	if e.dependent && e.known == nil {
		r.notef("WARNING: another node has applied entry %[1]d, but this node cannot, so the outcome of later commands cannot be verified. "+
			"Rejected or deferred commands may be applied, and evicted keys may return. For an exact result, recover that node, or use --retry-entry %[1]d with more memory.", e.first)
	}
	if len(e.unverified) > 0 {
		r.notef("WARNING: transactions with WATCH are applied even if they were aborted originally. Affected entries: %s.", listIndexes(e.unverified))
	}
	if len(e.unsureChains) > 0 {
		r.notef("WARNING: commands that were pipelined after a blocking command may be lost or applied twice. Affected entries: %s.", listIndexes(e.unsureChains))
	}
	if len(e.newlyFailing) > 0 {
		r.notef("WARNING: some commands that originally succeeded fail without the skipped commands. Affected entries: %s.", listIndexes(e.newlyFailing))
	}
}

func listIndexes(indexes []uint64) string {
	const maxListed = 20
	indexes = slices.Compact(indexes)
	if len(indexes) > maxListed {
		return fmt.Sprintf("%v and %d more", indexes[:maxListed], len(indexes)-maxListed)
	}
	return fmt.Sprint(indexes)
}

// chooseBase selects the newest snapshot that precedes every edit and is contiguous with the log.
func (r *Recovery) chooseBase() error {
	edit, logStart := r.plan.firstEdit(r.Report.Last().Index), r.Report.Log.First.Index
	earliest := uint64(0)
	for i, s := range append(slices.Clone(r.Report.Snapshots), SnapshotReport{}) { // the appended zero value stands for the empty state
		if i > 0 && (logStart == 0 || logStart > s.Index+1) {
			break
		}
		if earliest = s.Index; s.Index < edit {
			r.base = s
			return nil
		}
	}
	return fmt.Errorf("entry %d is already compacted into a snapshot: %s cannot roll back further than entry %d; use another node's data directory, or restore a backup; nothing was changed",
		edit, r.Report.NodeID, earliest)
}

// replayPass configures one replay of the log.
type replayPass struct {
	selects func(index uint64) bool
	// edit, if set, may modify the batch. apply must not, because the watchdog reads it
	// concurrently.
	edit, apply func(m *fsm.Machine, at fsm.Position, b *entry.Batch)
}

// replayWith returns a Machine that has loaded the base snapshot and applied the selected entries.
func (r *Recovery) replayWith(pass replayPass) (*fsm.Machine, error) {
	m, applied := r.resume, r.base.Index
	if m != nil {
		applied = m.Applied().Index
	} else {
		m = fsm.NewScratch(r.plan.Scratch)
		if err := r.loadBase(m); err != nil {
			return nil, err
		}
	}
	poison.InjectFault(m)
	watchdog, stop := r.watch()
	defer stop()
	var decoder entry.Decoder
	return m, r.eachEntry(func(l *raft.Log) (err error) {
		if l.Index <= applied || l.Type != raft.LogCommand || !pass.selects(l.Index) {
			return nil
		}
		defer func() {
			if p := recover(); p != nil {
				err = &applyError{l.Index, p}
			}
		}()
		b, err := decoder.Decode(l.Data)
		if err != nil {
			return &applyError{l.Index, err}
		}
		at := fsm.Position{Index: l.Index, Term: l.Term}
		if pass.edit != nil {
			pass.edit(m, at, b)
		}
		watchdog.Run(poison.Entry(at), b, func() { pass.apply(m, at, b) })
		return nil
	})
}

// applyError reports an entry that cannot be decoded, or that panics.
type applyError struct {
	index uint64
	cause any
}

func (e *applyError) Error() string {
	return fmt.Sprintf("log entry %[1]d cannot be applied (%[2]v); to continue without it, run recover with --skip %[1]d; see raftkv help poison", e.index, e.cause)
}

// watch starts a watchdog for one replay.
func (r *Recovery) watch() (w *poison.Watchdog, stop func()) {
	log := cmp.Or(r.plan.Log, slog.New(slog.DiscardHandler))
	w = poison.NewWatchdog(poison.Config{Log: log, Offline: true})
	if r.plan.RecordCrashes {
		r.recordCrashes(w)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { w.Watch(ctx) })
	return w, func() {
		cancel()
		wg.Wait()
		w.Close()
	}
}

// recordCrashes attaches the crash file to w. Errors are ignored: the replay works without it, and
// Apply reports an unwritable directory.
func (r *Recovery) recordCrashes(w *poison.Watchdog) {
	root, err := os.OpenRoot(r.dir)
	if err != nil {
		return
	}
	defer root.Close()
	if file, err := poison.OpenCrashFile(root, r.Report.ClusterID); err == nil {
		_ = file.CaptureRuntimeCrashes()
		w.RecordTo(file, r.Report.Last().Index)
	}
}

func (r *Recovery) loadBase(m *fsm.Machine) error {
	if r.base.File == "" {
		return nil
	}
	if r.base.coldDamage {
		return r.salvageBase(m)
	}
	dir := r.stores(datadir.SnapshotDir)
	if err := r.Report.readSnapshot(r.base.File, m.Restore); fsm.IsNewerVersion(err) {
		return fmt.Errorf("%s: %w; start this node with the version of raftkv that wrote it, or a newer one", dir, err)
	} else if err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	return nil
}

// eachEntry calls fn for the entries of the log, including those that a snapshot covers.
func (r *Recovery) eachEntry(fn func(*raft.Log) error) error {
	logs, err := r.Report.id.LogKind().Read(r.stores(""), r.Report.ClusterID, r.Report.withKeys())
	if err != nil {
		return err
	}
	defer logs.Close()
	return logstore.EachAfterSnapshot(logs, newestSnapshot(r.Report), fn)
}
