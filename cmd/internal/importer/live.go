package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Live makes a cluster a copy of a running Redis, Valkey or Redis Cluster, and keeps it one.
type Live struct {
	Source client.Address
	To     *Cluster
	Out    io.Writer
	// Flush allows it to remove what the cluster has.
	Flush bool
	// Scan copies by SCAN and DUMP, even if the source takes replicas.
	Scan bool
	// CutOver ends the import as soon as it has caught up: the source takes no more writes, and the
	// cluster does. AllowLoss does so even if something is missing.
	CutOver, AllowLoss bool

	tell   *teller
	opened bool   // the cluster takes no writes because of this import
	lost   string // what the cut-over has accepted because of AllowLoss
	// unused are the writers of an import that this process began, while none has sent a step.
	unused []*writer
}

// reshardPause is how often a source whose slots move is asked whether that has ended.
const reshardPause = time.Second

// Run returns when it has cut over, when ctx ends, or when it cannot go on.
func (l *Live) Run(ctx context.Context) error {
	l.tell = newTeller(l.Out)
	defer l.tell.done()
	s, err := discover(ctx, l.Source)
	if err == nil {
		err = l.copy(ctx, s)
	}
	for told := false; s != nil && errors.Is(err, errResharding); told = true {
		if !told {
			l.tell.say("Waiting, because %v. Then their keys are copied again.", err)
		}
		pause(ctx, reshardPause)
		var now *source
		if now, err = s.refresh(ctx); err == nil {
			s, err = now, l.copy(ctx, now)
		}
	}
	released := l.opened && !overtaken(err) && l.releaseUnused(ctx)
	switch {
	case released:
		l.tell.say("Nothing was imported. The cluster is unchanged, and takes writes.")
	case overtaken(err) && l.CutOver:
		return errors.New("another process has taken the import over, or ended it, so this one has not cut over")
	case errors.Is(err, resp.ErrImportTaken):
		l.tell.say("Another process has taken the import over.")
		return nil
	case errors.Is(err, resp.ErrNoImport):
		l.tell.say("Another process has ended the import.")
		return nil
	case l.opened:
		l.tell.say("The import is not finished, so the cluster takes no writes. Run this command again to go on, with --cut-over to finish; raftkv import --abort gives it up.")
	}
	if ctx.Err() != nil && !l.CutOver {
		return nil
	}
	if ctx.Err() != nil && (err != nil || l.opened) {
		return errors.New("stopped before the cut-over")
	}
	return err
}

// releaseTimeout is how long releaseUnused waits for the cluster.
const releaseTimeout = 10 * time.Second

// releaseUnused ends an import that has not changed the cluster, and reports whether it did.
func (l *Live) releaseUnused(ctx context.Context) bool {
	if len(l.unused) == 0 || slices.ContainsFunc(l.unused, (*writer).hasSentStep) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	closer, err := connect(ctx, l.To, l.tell, "")
	defer closer.hangUp()
	for _, w := range slices.Backward(l.unused) { // a later writer may have taken over from an earlier one
		if err == nil {
			err = closer.endOf(w)
		}
	}
	return err == nil
}

// overtaken says whether an error means that the import is no longer this process's.
func overtaken(err error) bool {
	return errors.Is(err, resp.ErrImportTaken) || errors.Is(err, resp.ErrNoImport)
}

// copy does the import from the masters that the source has now.
func (l *Live) copy(ctx context.Context, s *source) error {
	if !l.Scan {
		err := l.replicate(ctx, s)
		if _, is := errors.AsType[refused](err); !is {
			return err
		}
		l.tell.say("%v", err)
		l.Scan = true
	}
	return l.scan(ctx, s)
}

// open begins the imports with these names, or takes them over, and ends all others that are not shared.
func (l *Live) open(ctx context.Context, s *source, mode system.ImportMode, names []string) (writers []*writer, err error) {
	defer func() {
		if err != nil {
			hangUp(writers)
		}
	}()
	for _, name := range names {
		w, err := connect(ctx, l.To, l.tell, name)
		if err != nil {
			return writers, err
		}
		writers = append(writers, w)
	}
	earlier, err := exclusive(writers[0])
	if err == nil {
		err = l.mayBegin(ctx, s, earlier)
	}
	if slices.ContainsFunc(l.unused, (*writer).hasSentStep) {
		l.unused = nil
	} else if err == nil && (len(earlier) == 0 || len(l.unused) > 0) {
		l.unused = append(l.unused, writers...)
	}
	for _, w := range writers {
		if err == nil {
			err = w.open(mode, l.Flush)
			l.opened = l.opened || err == nil
		}
	}
	if err != nil {
		return writers, err
	}
	// An import that does not go on has no position that the next one could trust.
	closer, err := connect(ctx, l.To, l.tell, "")
	defer closer.hangUp()
	if err == nil {
		err = closer.endAll(slices.DeleteFunc(earlier, func(name string) bool { return slices.Contains(names, name) }))
	}
	return writers, err
}

// mayBegin refuses what would destroy data by mistake. earlier are the imports that are open.
func (l *Live) mayBegin(ctx context.Context, s *source, earlier []string) error {
	if s.raftID != "" && s.raftID == l.To.ID() {
		return fmt.Errorf("%s is a node of the cluster that the data would go to", s.given)
	}
	if err := s.checkCutOver(); err != nil && l.CutOver {
		return err
	}
	if l.opened && !slices.ContainsFunc(earlier, s.owns) { // since then the cluster may have taken writes
		return resp.ErrNoImport
	}
	if i := slices.IndexFunc(earlier, func(name string) bool { return !s.owns(name) }); i >= 0 && !l.Flush {
		return unfinished(earlier[i])
	}
	if slices.ContainsFunc(earlier, s.owns) { // an import that resumes waits for a master that is down
		return nil
	}
	return cmp.Or(s.checkReachable(ctx), s.checkCurrent(ctx))
}

func unfinished(name string) error {
	return fmt.Errorf("the cluster has an unfinished import from %q: --flush replaces it and its keys", name)
}

// exclusive returns the names of the imports for which the cluster refuses writes.
func exclusive(w *writer) (names []string, err error) {
	list, err := w.do("LIST")
	for _, one := range list.Elems {
		if err == nil && text(one, "mode") != system.ImportModes[system.SharedImport] {
			names = append(names, text(one, "name"))
		}
	}
	return names, err
}

func hangUp(writers []*writer) {
	for _, w := range writers {
		w.hangUp()
	}
}

// replicate follows all masters at once.
func (l *Live) replicate(ctx context.Context, s *source) error {
	var names []string
	for _, m := range s.masters {
		names = append(names, s.name(m))
	}
	following, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	writers, err := l.open(following, s, system.ReplicaImport, names)
	if err != nil {
		return err
	}
	g := &group{Live: l, source: s}
	var running sync.WaitGroup
	for i, w := range writers {
		r := newReplica(s, s.masters[i], w)
		g.shards = append(g.shards, &shard{replica: r})
		running.Go(func() {
			if err := r.run(following); !r.closing.Load() {
				stop(err)
			}
		})
	}
	err = g.watch(following)
	if following.Err() != nil && l.opened {
		err = context.Cause(following)
	}
	stop(nil)
	running.Wait()
	hangUp(writers)
	return err
}

// Abort ends all imports for which a cluster refuses writes. Their keys stay.
func Abort(ctx context.Context, to Destination, out io.Writer) error {
	w, err := connect(ctx, to, newTeller(out), "")
	if err != nil {
		return err
	}
	defer w.hangUp()
	names, err := exclusive(w)
	if err != nil {
		return err
	}
	if err := w.endAll(names); err != nil {
		return err
	}
	if len(names) == 0 {
		w.tell.say("No import keeps the cluster from taking writes.")
	} else {
		w.tell.say("Gave up %q. The cluster takes writes again. It keeps the keys that have come, which may not be all.", names)
	}
	return nil
}
