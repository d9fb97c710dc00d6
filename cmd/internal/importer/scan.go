package importer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm/system"
)

const scanWarning = "Copying repeatedly with SCAN, DUMP and RESTORE. While the source receives writes, the copy is not a consistent snapshot: " +
	"keys are read one by one, so a transaction may be partly copied, and a renamed key may be duplicated or missed. " +
	"Only a pass without concurrent writes is exact, so --cut-over blocks writes for a full pass."

// scan repeatedly copies a source that does not support PSYNC.
func (l *Live) scan(ctx context.Context, s *source) error {
	l.out.printf("%s", scanWarning)
	fanouts, err := l.open(ctx, s, system.ExclusiveImport, []string{s.seed.Host})
	if err != nil {
		return err
	}
	defer disconnectAll(fanouts)
	runIDs := make(map[string]bool)
	for n := 1; ctx.Err() == nil; n++ {
		start := time.Now()
		p := &scanPass{Live: l, w: fanouts[0], conv: converter{out: l.out, support: l.support, sharded: fanouts[0].sharded()}}
		if s, err = p.connect(ctx, s); err == nil {
			err = p.checkRestarts(ctx, runIDs, l.Flush && len(runIDs) == 0)
		}
		if err == nil && l.CutOver {
			err = p.cutOver(ctx)
		} else if err == nil {
			err = p.run(ctx)
		}
		p.disconnect()
		switch _, again := errors.AsType[retryableError](err); {
		case again && !l.CutOver:
			l.out.printf("Pass %d was interrupted: %v", n, err)
		case err != nil || l.CutOver:
			return err
		default:
			_, copied := p.w.keyCounts()
			l.out.printf("Pass %d copied %s and removed %s in %s. %s", n, plural(copied, "key"), progress.Count(p.removed), elapsedSince(start), p.losses())
		}
		sleep.For(ctx, max(time.Second, time.Since(start))) // keep the duty cycle at or below 50%
	}
	return nil
}

// cutOver runs a final pass while the source receives no writes. If the source cannot be fenced, the user must state
// that its writers are stopped. The source's change counter can disprove that statement but cannot prove it, because a
// slow writer may write nothing during a whole pass.
func (p *scanPass) cutOver(ctx context.Context) (err error) {
	var fences []*fence
	unfenced, start := error(nil), time.Now()
	defer func() {
		if err != nil && len(fences) > 0 {
			err = p.abortCutOver(fences, err)
		}
	}()
	for _, c := range p.conns {
		f, err := newFence(c)
		if unfenced = errors.Join(unfenced, err); err == nil {
			fences = append(fences, f)
		}
	}
	if unfenced != nil {
		if fences = nil; !p.WritersStopped && !p.AllowLoss {
			return fmt.Errorf("cannot block writes on the source (%w), so later writes there would be lost: stop all its writers, and then add --writers-stopped", unfenced)
		}
		p.out.printf("Cannot block writes on the source (%v). Stop all its writers and keep them stopped.", unfenced)
	}
	if err := p.checkScripts(fences); err != nil {
		return err
	}
	for _, f := range fences {
		if err := f.raise(); err != nil {
			return err
		}
	}
	before, unknown := p.changeToken()
	if err := p.run(ctx); err != nil {
		return err
	}
	for _, f := range fences {
		if err := f.verify(); err != nil {
			return err
		}
	}
	if p.lost = p.losses(); p.hiddenFunctions != nil {
		p.unchecked = []string{fmt.Sprintf("the function libraries, because the source refuses FUNCTION DUMP (%v)", p.hiddenFunctions)}
	}
	if err := p.checkLosses(p.losses()); err != nil {
		return err
	}
	if err := p.w.awaitFunctions(); err != nil {
		return err
	}
	if unfenced != nil {
		if err := p.checkUnchanged(before, unknown); err != nil {
			return err
		}
	}
	raised := fences
	fences = nil
	for _, g := range p.w.routes {
		g.ctx = context.WithoutCancel(ctx)
	}
	return p.finish(p.w, []*fanout{p.w}, raised, start)
}

// checkUnchanged returns an error if a source without a fence may have changed, unless the loss is allowed. before and
// unknown are the results of changeToken at the start of the pass.
func (p *scanPass) checkUnchanged(before string, unknown error) error {
	switch after, _ := p.changeToken(); {
	case p.WritersStopped && unknown == nil && before == after:
		p.unchecked = append(p.unchecked, "writes to the source since the pass, because they cannot be blocked")
	case p.AllowLoss:
		p.lost = strings.TrimPrefix(p.lost+"; writes to the source during the pass or after it", "; ")
	case unknown != nil:
		return fmt.Errorf("cannot tell whether the source was modified during the pass (%w): use --allow-loss to cut over anyway", unknown)
	default:
		return errors.New("the source was modified during the pass: stop all its writers and rerun this command")
	}
	return nil
}

// changeToken returns a string that changes with every write to the source.
func (p *scanPass) changeToken() (string, error) {
	var all []string
	for _, c := range p.conns {
		info, err := c.Info("persistence")
		if err != nil {
			return "", err
		}
		count := info["rdb_changes_since_last_save"]
		if _, err := strconv.Atoi(count); err != nil {
			return "", fmt.Errorf("INFO from %s has no change counter", c.Address)
		}
		all = append(all, count, info["rdb_last_save_time"])
	}
	return strings.Join(all, " "), nil
}

// connect dials the source's current masters.
func (p *scanPass) connect(ctx context.Context, s *source) (*source, error) {
	now, err := s.refresh(ctx)
	if err != nil {
		return s, retryableError{err}
	}
	p.masters = now.masters
	for _, m := range now.masters {
		c, err := client.Dial(context.WithoutCancel(ctx), m.address) // must outlive ctx, to undo a fence after Ctrl-C
		if err != nil {
			return now, retryableError{err}
		}
		p.conns = append(p.conns, c)
		if err := now.checkNotSharded(c); err != nil {
			return now, err
		}
	}
	return now, nil
}

func (p *scanPass) disconnect() {
	for _, c := range p.conns {
		c.Close()
	}
}
