package fsm

import (
	"fmt"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/work"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// workAtOnce is how many commands of a step are decoded at a time.
const workAtOnce = 64

const (
	errWork        resp.Error = "ERR the commands of this step are damaged"
	errNotImported resp.Error = "ERR an import cannot run this command"
)

// runWork runs the commands of a step. Nobody gets their replies, so errors are counted.
func (a *applier) runWork(b []byte) error {
	if !work.Valid(b) {
		return errWork
	}
	fuses := a.fuses
	a.fuses.logged = fuse{armed: true}
	for r := work.NewReader(b); r.Next(workAtOnce); {
		p := &entry.Proposal{Commands: r.Commands}
		for j := range p.Commands {
			cmd, db := &p.Commands[j], p.DBOf(j)
			hint := a.m.ahead.hint(a.m.keys, p, j, nil)
			if r.IfAbsent[j] && isDB(db) && a.exists(db, cmd.Args[1], hint) {
				a.imports.Kept++
				continue
			}
			a.importedCommand(db, cmd, hint)
		}
		a.m.ahead.drop() // the next commands take the places of these
	}
	a.fuses = fuses
	return nil
}

func (a *applier) exists(db int, key []byte, hint int) bool {
	t := a.in(db)
	t.Expect(&a.m.ahead.keys, hint)
	return t.Exists(key)
}

// imported runs a command for the import.
func (a *applier) imported(db int, name string, args ...[]byte) {
	a.importedCommand(db, &entry.Command{Args: append([][]byte{[]byte(name)}, args...)}, -1)
}

func (a *applier) importedCommand(db int, cmd *entry.Command, hint int) {
	c, err := a.finder.find(cmd.Args, a.version())
	switch {
	case err != nil:
	case !isDB(db):
		err = resp.ErrDBRange
	case c.Own || c.Kind != spec.Write || c.Flags&spec.Admin != 0:
		err = errNotImported
	default:
		a.command(db, cmd, nil, hint)
		err = a.failure
	}
	if err == nil {
		return
	}
	if a.imports.Failed++; a.imports.Failed == 1 {
		a.imports.Failure = fmt.Sprintf("%.32q", cmd.Args[0])
		if len(cmd.Args) > 1 {
			a.imports.Failure += fmt.Sprintf(" %.128q", cmd.Args[1])
		}
		a.imports.Failure += fmt.Sprintf(" in database %d: %.256s", db, err)
	}
}

// workGrowth is Growth for the commands of a step.
func (m *Machine) workGrowth(b []byte) (n int64) {
	if !work.Valid(b) {
		return 0
	}
	for r := work.NewReader(b); r.Next(workAtOnce); {
		for _, cmd := range r.Commands {
			if c, err := m.find(cmd.Args); err == nil && !c.Own {
				n += m.Growth(int(cmd.OwnDB), cmd.Args)
			}
		}
	}
	return n
}
