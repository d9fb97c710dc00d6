package importer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm/system"
)

const scanWarning = "Copying by SCAN, DUMP and RESTORE, again and again. While the source is written, the copy is never its state of any one moment: " +
	"keys are read one after the other, so a transaction may be half there, and a renamed key twice or not at all. " +
	"Only a pass during which nobody writes is exact, so --cut-over stops writes for a whole pass."

// scan repeatedly copies a source that does not support PSYNC.
func (l *Live) scan(ctx context.Context, s *source) error {
	l.tell.say("%s", scanWarning)
	writers, err := l.open(ctx, s, system.ExclusiveImport, []string{s.given.Host})
	if err != nil {
		return err
	}
	defer hangUp(writers)
	for n := 1; ctx.Err() == nil; n++ {
		began := time.Now()
		p := &pass{Live: l, w: writers[0], conv: converter{tell: l.tell}}
		if s, err = p.connect(ctx, s); err == nil && l.CutOver {
			err = p.cutOver(ctx)
		} else if err == nil {
			err = p.run(ctx)
		}
		p.hangUp()
		switch _, again := errors.AsType[broken](err); {
		case again && !l.CutOver:
			l.tell.say("Pass %d was broken off: %v", n, err)
		case err != nil || l.CutOver:
			return err
		default:
			l.tell.say("Pass %d has copied %s and removed %s in %s. %s", n, plural(p.keys.accepted(), "key"), progress.Count(p.removed), since(began), p.losses())
		}
		pause(ctx, max(time.Second, time.Since(began))) // keep the duty cycle at or below 50%
	}
	return nil
}

// cutOver runs a final pass while the source receives no writes. If the source cannot be fenced,
// its change counter must prove that none occurred.
func (p *pass) cutOver(ctx context.Context) (err error) {
	var fences []*fence
	unfenced, began := error(nil), time.Now()
	defer func() {
		if err != nil && len(fences) > 0 {
			err = p.giveUp(fences, err)
		}
	}()
	for _, c := range p.conns {
		f, err := newFence(c)
		if unfenced = errors.Join(unfenced, err); err == nil {
			fences = append(fences, f)
		}
	}
	if unfenced != nil {
		fences = nil
		p.tell.say("The source cannot be made to refuse writes (%v). All its writers must be stopped, and stay so.", unfenced)
	}
	if err := p.withoutScripts(fences); err != nil {
		return err
	}
	for _, f := range fences {
		if err := f.raise(); err != nil {
			return err
		}
	}
	before, unknown := p.changes()
	if err := p.run(ctx); err != nil {
		return err
	}
	for _, f := range fences {
		if err := f.stands(); err != nil {
			return err
		}
	}
	p.lost = p.losses()
	switch after, _ := p.changes(); {
	case unfenced == nil || unknown == nil && before == after:
	case p.AllowLoss:
		p.lost = strings.TrimPrefix(p.lost+"; writes to the source during the pass", "; ")
	case unknown != nil:
		return fmt.Errorf("the source does not tell whether it was written meanwhile (%w): --allow-loss cuts over all the same", unknown)
	default:
		return errors.New("the source was written during the pass: stop all its writers, and run this command again")
	}
	if err := p.allows(p.conv.left, p.failed, text(p.w.reply, "failure")); err != nil {
		return err
	}
	standing := fences
	fences = nil
	p.w.ctx = context.WithoutCancel(ctx)
	return p.finish(p.w, []*writer{p.w}, standing, began)
}

// changeToken returns a string that changes with every write to the source.
func (p *pass) changes() (string, error) {
	var all []string
	for _, c := range p.conns {
		info, err := c.Info("persistence")
		if err != nil {
			return "", err
		}
		count := info["rdb_changes_since_last_save"]
		if _, err := strconv.Atoi(count); err != nil {
			return "", fmt.Errorf("INFO of %s has no count of changes", c.Address)
		}
		all = append(all, count, info["rdb_last_save_time"])
	}
	return strings.Join(all, " "), nil
}

// connect dials the source's current masters.
func (p *pass) connect(ctx context.Context, s *source) (*source, error) {
	now, err := s.refresh(ctx)
	if err != nil {
		return s, broken{err}
	}
	p.masters = now.masters
	for _, m := range now.masters {
		c, err := client.Dial(context.WithoutCancel(ctx), m.address) // must outlive ctx, to undo a fence after Ctrl-C
		if err != nil {
			return now, broken{err}
		}
		p.conns = append(p.conns, c)
	}
	return now, nil
}

func (p *pass) hangUp() {
	for _, c := range p.conns {
		c.Close()
	}
}
