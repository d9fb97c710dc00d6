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

	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// errCannotResume marks a failure that a new run would meet again.
var errCannotResume = errors.New("the import cannot resume past this command")

// Live continuously replicates a running Redis, Valkey or Redis Cluster into a cluster.
type Live struct {
	Source client.Address
	To     *Cluster
	Out    io.Writer
	// Flush permits deleting the cluster's existing data.
	Flush bool
	// Scan copies with SCAN and DUMP even if the source supports PSYNC.
	Scan bool
	// CutOver finishes the import once it has caught up, by fencing the source and opening the
	// cluster for writes. AllowLoss permits the cut-over even if data is missing.
	CutOver, AllowLoss bool
	// WritersStopped permits a cut-over by SCAN from a source that cannot be fenced.
	WritersStopped bool

	out     *reporter
	support        // of the cluster
	opened  bool   // this import is blocking writes to the cluster
	lost    string // description of the loss accepted under AllowLoss
	// unchecked lists what the cut-over could not check, and why.
	unchecked []string
	// unused holds the fanouts of an import that this process started but that has not modified the
	// cluster yet; see releaseUnused.
	unused []*fanout
}

// reshardPollInterval is how often a resharding source is checked for completion.
const reshardPollInterval = time.Second

// Run imports until the cut-over is complete, ctx is canceled or a permanent error occurs.
func (l *Live) Run(ctx context.Context) error {
	l.out = newReporter(l.Out)
	defer l.out.done()
	s, err := discover(ctx, l.Source)
	if err == nil {
		l.support, err = l.To.support(ctx)
	}
	if err == nil {
		err = l.copy(ctx, s)
	}
	for logged := false; s != nil && errors.Is(err, errResharding); logged = true {
		if !logged {
			l.out.printf("Waiting, because %v. The affected keys will then be copied again.", err)
		}
		sleep.For(ctx, reshardPollInterval)
		var now *source
		if now, err = s.refresh(ctx); err == nil {
			s, err = now, l.copy(ctx, now)
		}
	}
	released := l.opened && !lostOwnership(err) && l.releaseUnused(ctx)
	switch {
	case released:
		l.out.printf("Nothing was imported. The cluster is unchanged and accepts writes.")
	case lostOwnership(err) && l.CutOver:
		return errors.New("cannot cut over: another process has taken over or ended the import")
	case errors.Is(err, resp.ErrImportTaken):
		l.out.printf("Another process has taken over the import.")
		return nil
	case errors.Is(err, resp.ErrNoImport):
		l.out.printf("Another process has ended the import.")
		return nil
	case l.opened && (errors.Is(err, errCannotResume) || errors.Is(err, errSourceShrank)):
		l.out.printf("The import is not finished, so the cluster refuses writes.")
	case l.opened:
		l.out.printf("The import is not finished, so the cluster refuses writes. Rerun this command to resume, add --cut-over to finish, or run raftkv import --abort.")
	}
	if ctx.Err() != nil && !l.CutOver {
		return nil
	}
	if ctx.Err() != nil && (err != nil || l.opened) {
		return errors.New("stopped before the cut-over")
	}
	return err
}

// releaseTimeout limits how long releaseUnused waits for the cluster.
const releaseTimeout = 10 * time.Second

// releaseUnused closes the import if it has not modified the cluster. It reports whether the import
// was closed.
func (l *Live) releaseUnused(ctx context.Context) bool {
	if len(l.unused) == 0 || slices.ContainsFunc(l.unused, (*fanout).hasSentStep) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	closer, err := newFanout(ctx, l.To, l.out, "")
	defer closer.disconnect()
	for _, w := range slices.Backward(l.unused) { // a later fanout may have replaced an earlier fanout of the same name
		if err == nil {
			err = closer.closeImport(w)
		}
	}
	return err == nil
}

// lostOwnership reports whether err means that another process took over or closed the import.
func lostOwnership(err error) bool {
	return errors.Is(err, resp.ErrImportTaken) || errors.Is(err, resp.ErrNoImport)
}

// copy imports from the source's current masters, falling back to SCAN if PSYNC is refused.
func (l *Live) copy(ctx context.Context, s *source) error {
	if !l.Scan {
		err := l.replicate(ctx, s)
		if _, is := errors.AsType[psyncRefusedError](err); !is {
			return err
		}
		l.out.printf("%v", err)
		l.Scan = true
	}
	return l.scan(ctx, s)
}

// open starts or takes over the named imports, and closes all other exclusive imports.
func (l *Live) open(ctx context.Context, s *source, mode system.ImportMode, names []string) (fanouts []*fanout, err error) {
	defer func() {
		if err != nil {
			disconnectAll(fanouts)
		}
	}()
	for _, name := range names {
		w, err := newFanout(ctx, l.To, l.out, name)
		if err != nil {
			return fanouts, err
		}
		fanouts = append(fanouts, w)
	}
	earlier, err := fanouts[0].exclusiveImports()
	if err == nil {
		err = l.checkSafeToStart(ctx, s, earlier)
	}
	if slices.ContainsFunc(l.unused, (*fanout).hasSentStep) {
		l.unused = nil
	} else if err == nil && (len(earlier) == 0 || len(l.unused) > 0) {
		l.unused = append(l.unused, fanouts...)
	}
	for _, w := range fanouts {
		if err == nil {
			err = w.open(mode, l.Flush)
			l.opened = l.opened || err == nil
		}
	}
	if err != nil {
		return fanouts, err
	}
	l.learnVersion(fanouts[0])
	// Close abandoned imports, since a later run could not trust their positions.
	closer, err := newFanout(ctx, l.To, l.out, "")
	defer closer.disconnect()
	if err == nil {
		err = closer.forceClose(slices.DeleteFunc(earlier, func(name string) bool { return slices.Contains(names, name) }))
	}
	return fanouts, err
}

// checkSafeToStart rejects an import that would destroy data by accident. earlier lists the imports
// that are already open.
func (l *Live) checkSafeToStart(ctx context.Context, s *source, earlier []string) error {
	if s.raftID != "" && s.raftID == l.To.ID() {
		return fmt.Errorf("%s is a node of the destination cluster", s.seed)
	}
	if err := s.checkCutOver(); err != nil && l.CutOver {
		return err
	}
	if l.opened && !slices.ContainsFunc(earlier, s.owns) { // our import was closed, so the cluster may have accepted writes
		return resp.ErrNoImport
	}
	if i := slices.IndexFunc(earlier, func(name string) bool { return !s.owns(name) }); i >= 0 && !l.Flush {
		return unfinishedImportError(earlier[i])
	}
	if slices.ContainsFunc(earlier, s.owns) { // a resumed import waits for unreachable masters
		return nil
	}
	return cmp.Or(s.checkReachable(ctx), s.checkNotFenced(ctx))
}

func unfinishedImportError(name string) error {
	return fmt.Errorf("the cluster has an unfinished import from %q: --flush replaces it and its keys", name)
}

func disconnectAll(fanouts []*fanout) {
	for _, w := range fanouts {
		w.disconnect()
	}
}

// replicate follows all masters concurrently.
func (l *Live) replicate(ctx context.Context, s *source) error {
	var names []string
	for _, m := range s.masters {
		names = append(names, s.name(m))
	}
	following, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	fanouts, err := l.open(following, s, system.ReplicaImport, names)
	if err != nil {
		return err
	}
	l.adoptSeriesSettings(following, s)
	g := &replicaGroup{Live: l, source: s, statusLog: rate.Sometimes{Interval: logInterval}}
	var running sync.WaitGroup
	for i, w := range fanouts {
		r := newReplica(s, s.masters[i], w, l.out)
		r.support, r.mayShrink = l.support, l.Flush
		r.comparison = newComparison(r, l.CutOver)
		g.followers = append(g.followers, &follower{replica: r})
		running.Go(func() {
			if err := r.run(following); !r.closing.Load() {
				stop(err)
			}
		})
	}
	err = g.monitor(following)
	if following.Err() != nil && l.opened {
		err = context.Cause(following)
	}
	stop(nil)
	running.Wait()
	disconnectAll(fanouts)
	return err
}

// Abort closes all imports that block writes to the cluster. The keys imported so far are kept.
func Abort(ctx context.Context, to Destination, out io.Writer) error {
	report := newReporter(out)
	w, err := newFanout(ctx, to, report, "")
	if err != nil {
		return err
	}
	defer w.disconnect()
	names, err := w.exclusiveImports()
	if err != nil && !errors.Is(err, errHalfClosed) {
		return err
	}
	if err := w.forceClose(names); err != nil {
		return err
	}
	if len(names) == 0 {
		report.printf("No import is blocking writes to the cluster.")
	} else {
		report.printf("Aborted %q. The cluster accepts writes again. It keeps the keys imported so far, which may be incomplete.", names)
	}
	return nil
}
