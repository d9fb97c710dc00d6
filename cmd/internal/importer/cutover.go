package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/importer/verify"
	"github.com/raftkv/raftkv/cmd/internal/progress"
)

// drainTimeout limits how long a cut-over waits for the source's final writes.
const drainTimeout = pauseTimeout / 2

// cutOver switches writes from the source to the cluster. The two never accept writes at the same
// time.
func (g *replicaGroup) cutOver(ctx context.Context) error {
	if err := g.checkComplete(); err != nil {
		return err
	}
	var fences []*fence
	for _, s := range g.followers {
		f, err := newFence(s.control)
		if err != nil {
			return fmt.Errorf("%w; to cut over manually, stop all writers, wait until the import is behind by 0 B with nothing left to compare, and run raftkv import --abort; "+
				"or stop all writers and add --scan --writers-stopped", err)
		}
		fences = append(fences, f)
	}
	if err := g.checkScripts(fences); err != nil {
		return err
	}
	closer, err := newFanout(context.WithoutCancel(ctx), g.To, g.out, "")
	if err != nil {
		return err
	}
	defer closer.disconnect()
	if err := closer.awaitFunctions(); err != nil {
		return err
	}
	start := time.Now()
	if err := g.drain(ctx, fences); err != nil {
		return g.abortCutOver(fences, cmp.Or(context.Cause(ctx), err))
	}
	var fanouts []*fanout
	for _, s := range g.followers {
		s.closing.Store(true)
		fanouts = append(fanouts, s.w)
	}
	report := g.comparisonReport()
	g.lost, g.unchecked = g.describeLosses(report), report.Unchecked
	return g.finish(closer, fanouts, fences, start)
}

// drain stops writes on the source and waits until the cluster has stored the last write. It waits
// again after raising the fences, because the client pause may have expired before they were in
// place. Then it compares the keys that have changed.
func (g *replicaGroup) drain(ctx context.Context, fences []*fence) error {
	for _, stop := range []func(*fence) error{(*fence).pause, (*fence).raise} {
		for _, f := range fences {
			if err := stop(f); err != nil {
				return err
			}
		}
		if _, lag, err := g.measureLag(ctx, drainTimeout); err != nil {
			return err
		} else if lag >= drainTimeout {
			return fmt.Errorf("timed out after %s waiting for the source's final writes", drainTimeout)
		}
	}
	if err := g.finishComparison(ctx); err != nil {
		return err
	}
	for i, s := range g.followers {
		if s.control != fences[i].c {
			return errors.New("the source has failed over")
		}
		if err := fences[i].verify(); err != nil {
			return err
		}
	}
	return g.checkComplete()
}

// checkScripts rejects a source whose scripts could write despite the fence.
func (l *Live) checkScripts(fences []*fence) error {
	for _, f := range fences {
		if f.scriptsBypass && f.hasScripts && !l.AllowLoss {
			return fmt.Errorf("%s is older than Redis 7, so its scripts could still write there after the cut-over: "+
				"stop the applications that run them, or deny scripts (ACL SETUSER default -eval -evalsha), and then run SCRIPT FLUSH there; "+
				"use --allow-loss to cut over anyway", f.c.Address)
		}
	}
	return nil
}

// abortCutOver removes the fences after a failed cut-over. If another process has taken over the
// import, they stay, because its cut-over may depend on them.
func (l *Live) abortCutOver(fences []*fence, cause error) error {
	open := len(fences) > 0
	for _, f := range fences {
		open = f.undo(l.out, lostOwnership(cause)) && open
	}
	if open {
		return fmt.Errorf("cut-over aborted, and the source still accepts writes: %w", cause)
	}
	return fmt.Errorf("cut-over aborted: %w", cause)
}

// checkComplete returns an error if the cluster is missing data from the source and AllowLoss is
// not set.
func (g *replicaGroup) checkComplete() error {
	return g.checkLosses(g.describeLosses(g.comparisonReport()))
}

// describeLosses summarizes what the cluster lacks, or returns "". Failed commands do not count if the
// comparison has covered everything that they could have changed.
func (g *replicaGroup) describeLosses(report verify.Report) string {
	skipped, failed, failure := g.losses()
	if len(report.Unchecked) == 0 && report.Differing == 0 {
		failed = 0
	}
	text := describeLosses(skipped, failed, failure)
	if report.Differing > 0 {
		text = strings.TrimPrefix(fmt.Sprintf("%s; differences: %s, for example %s", text, progress.Count(report.Differing), report.Difference), "; ")
	}
	return text
}

func (l *Live) checkLosses(lost string) error {
	if lost != "" && !l.AllowLoss {
		return fmt.Errorf("the cluster is an incomplete copy of the source: %s; use --allow-loss to cut over anyway", lost)
	}
	return nil
}

// describeLosses summarizes the skipped and failed items. It returns "" if there are none.
func describeLosses(skipped, failed int64, failure string) (text string) {
	if skipped > 0 {
		text = fmt.Sprintf("skipped keys or commands: %s", progress.Count(skipped))
	}
	if skipped > 0 && failed > 0 {
		text += "; "
	}
	if failed > 0 {
		text += fmt.Sprintf("failed commands: %s, first %s", progress.Count(failed), failure)
	}
	return text
}

// finish opens the cluster for writes. From here on the fences stay in place even after an error,
// because a RAFT.IMPORT CLOSE that got no reply may still have been applied.
func (l *Live) finish(closer *fanout, fanouts []*fanout, fences []*fence, start time.Time) (err error) {
	for _, w := range fanouts {
		if err == nil {
			err = closer.closeImport(w)
		}
	}
	took := elapsedSince(start)
	for _, f := range fences {
		f.unpause()
	}
	var others []string
	if err == nil {
		others, err = closer.exclusiveImports()
	}
	if len(others) > 0 {
		err = fmt.Errorf("another process has since started the import %q", others[0])
	}
	if err == nil {
		l.opened = false
		state := "has all data and accepts writes"
		if l.lost != "" {
			state = "accepts writes, but may be missing data (" + l.lost + ")"
		} else if len(l.unchecked) > 0 {
			state = "accepts writes, but its data was not fully checked against the source"
		}
		for _, what := range l.unchecked {
			l.out.printf("Not checked: %s.", what)
		}
		source := fmt.Sprintf("Writes were blocked for %s", took)
		if len(fences) == 0 {
			source = "The source still accepts writes, and none of them will be copied"
		}
		l.out.printf("Cut over: the cluster %s. %s. Point your applications at the cluster now.", state, source)
	}
	for _, f := range fences {
		f.persist(l.out)
	}
	return err
}
