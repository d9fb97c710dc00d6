package fsm

import (
	"fmt"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/snapshot"
)

// script runs a command about scripts for a read.
func (r *reader) script(c *command, cmd *entry.Command) error {
	if !c.canRead() {
		return errNotARead
	}
	if r.fuse.stops(c) {
		return errAfterLimit
	}
	if r.runner == nil {
		r.runner = new(script.Runner)
	}
	db := r.view.DB()
	r.host.r = r
	r.host.begin(cmd, db, r.m.drawChance(), r.view.Wall()*1000)
	ctx := script.Context{Host: &r.host, Runner: r.runner, Known: r.m.scripts.known, Limits: scriptLimits(r.m.shown.system), ReadOnly: true}
	err := c.Script(&ctx, cmd.Args, r.w)
	r.fuse.note(err)
	r.host.r, r.host.cmd = nil, nil
	if r.view.DB() != db {
		r.done()
		r.look(db)
	}
	return err
}

// freeze returns the known scripts as snapshots have them.
func (s *scripting) freeze() snapshot.Scripts {
	frozen := snapshot.Scripts{Moment: s.known.LastMoment(), List: make([]snapshot.Script, 0, s.known.Len())}
	s.known.Each(func(one *script.Script) {
		frozen.List = append(frozen.List, snapshot.Script{Text: one.Text, Loaded: one.Loaded, Used: one.Used})
	})
	return frozen
}

// thaw is the reverse of freeze.
func thaw(frozen snapshot.Scripts) (*script.Known, error) {
	known := new(script.Known)
	known.RestoreMoment(frozen.Moment)
	for _, one := range frozen.List {
		if !known.Restore(one.Text, one.Loaded, one.Used) {
			return nil, fmt.Errorf("%w: it has a script twice, or one that is none", snapshot.ErrCorrupt)
		}
	}
	return known, nil
}
