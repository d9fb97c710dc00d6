package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/work"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// importLifetime is how long an idle shared import is retained, in milliseconds.
const importLifetime = 24 * 60 * 60 * 1000

var (
	errImportText  = resp.Error(fmt.Sprintf("ERR an import's name, owner and position have at most %d bytes", system.MostImportText))
	errManyImports = resp.Error(fmt.Sprintf("ERR there are %d imports already: see RAFT.IMPORT LIST", system.MostImports))
)

// importCommand implements RAFT.IMPORT.
func (a *applier) importing(sub string, args [][]byte, w *resp.Writer) error {
	switch sub {
	case "OPEN":
		return a.openImport(args, w)
	case "CLOSE":
		return a.closeImport(args, w)
	case "LIST":
		w.Array(len(a.system.Imports()))
		for _, one := range a.system.Imports() {
			writeImport(w, one)
		}
		return nil
	}
	return a.importStep(sub, args, w)
}

// openImport is idempotent for the current owner, which may have lost the first reply.
func (a *applier) openImport(args [][]byte, w *resp.Writer) error {
	name, owner := string(args[2]), string(args[3])
	named := slices.IndexFunc(system.ImportModes, func(mode string) bool { return isCalled(args[4], mode) })
	mode, force := system.ImportMode(named), len(args) == 6 && isCalled(args[5], "FORCE")
	switch {
	case named < 0 || len(args) > 5 && !force:
		return resp.ErrSyntax
	case max(len(name), len(owner)) > system.MostImportText:
		return errImportText
	case mode == system.SharedImport && a.system.Importing() != system.SharedImport:
		return resp.ErrImporting
	case mode != system.SharedImport && a.system.Importing() == system.SharedImport && !force && !a.empty():
		return resp.ErrNotEmpty
	}
	a.system = a.system.WithoutImports(func(one system.Import) bool {
		return one.Mode == system.SharedImport && one.Seen+importLifetime < a.now
	})
	one, known := a.system.Import(name)
	if !known && len(a.system.Imports()) == system.MostImports {
		return errManyImports
	}
	if !known || mode != one.Mode || mode == system.SharedImport && owner != one.Owner {
		one = system.Import{Name: name, Mode: mode} // the old position no longer describes the keys
	}
	if owner != one.Owner {
		one.Owner, one.Step = owner, 0
	}
	a.noteImport(one, w)
	return nil
}

// empty reports whether there are no keys and no functions.
func (a *applier) empty() bool {
	for db := range Databases {
		if a.in(db).Len() > 0 {
			return false
		}
	}
	return len(a.m.scripts.known.Libraries.List()) == 0
}

func (a *applier) closeImport(args [][]byte, w *resp.Writer) error {
	one, known := a.system.Import(string(args[2]))
	switch {
	case len(args) > 4:
		return resp.ErrSyntax
	case !known:
		w.Int(0)
		return nil
	case len(args) == 4 && string(args[3]) != one.Owner:
		return resp.ErrImportTaken
	}
	a.system = a.system.WithoutImports(func(other system.Import) bool { return other.Name == one.Name })
	w.Int(1)
	return nil
}

// importStep implements CLEAR and RUN. A repeated step is acknowledged without running again.
func (a *applier) importStep(sub string, args [][]byte, w *resp.Writer) (err error) {
	one, known := a.system.Import(string(args[2]))
	step, isNumber := decimal.ParseInt(args[4])
	switch {
	case !isNumber || step < 1:
		return resp.ErrNotInteger
	case len(args[5]) > system.MostImportText:
		return errImportText
	case !known:
		return resp.ErrNoImport
	case string(args[3]) != one.Owner:
		return resp.ErrImportTaken
	case uint64(step) <= one.Step:
		writeImport(w, one)
		return nil
	case uint64(step) > one.Step+1:
		return resp.Error("TRYAGAIN step " + strconv.FormatUint(one.Step+1, 10) + " of this import is missing")
	case one.Mode == system.SharedImport && a.system.Importing() != system.SharedImport:
		return resp.ErrImporting
	}
	a.imports, a.txn = &one, nil
	if sub == "RUN" {
		err = a.runWork(args[6])
	} else {
		err = a.clear(args[6:])
	}
	a.imports, a.txn = nil, nil
	if err == nil {
		one.Step, one.Position = uint64(step), string(args[5])
		a.noteImport(one, w)
	}
	return err
}

// saveImport stores imp and writes it as the reply.
func (a *applier) noteImport(one system.Import, w *resp.Writer) {
	one.Seen = a.now
	a.system = a.system.WithImport(one)
	writeImport(w, one)
}

func writeImport(w *resp.Writer, one system.Import) {
	w.Map(7)
	for _, pair := range [...][2]string{
		{"name", one.Name}, {"mode", system.ImportModes[one.Mode]}, {"position", one.Position}, {"failure", one.Failure},
	} {
		w.BulkString(pair[0])
		w.BulkString(pair[1])
	}
	for i, n := range [...]uint64{one.Step, one.Kept, one.Failed} {
		w.BulkString([...]string{"step", "kept", "failed"}[i])
		w.Int(int64(n))
	}
}

// blockedByImport reports whether an exclusive import forbids c. A script may start, but its first
// write fails.
func (a *applier) shutOut(c *command) bool {
	return a.system.Importing() != system.SharedImport && a.imports == nil &&
		(c.Write != nil || c.Words > 0 || c.Container == "FUNCTION" && !c.canRead())
}

// isImportRun reports whether c is RAFT.IMPORT RUN.
func isRun(c *command) bool { return c.Container == commands.NameImport && c.Name == "RUN" }

// clear removes keys. args are a database bitmap, the first and last slot, and a key prefix.
func (a *applier) clear(args [][]byte) error {
	databases, ok1 := decimal.ParseInt(args[0])
	first, ok2 := decimal.ParseInt(args[1])
	last, ok3 := decimal.ParseInt(args[2])
	if !ok1 || !ok2 || !ok3 || databases>>Databases != 0 || first < 0 || first > last || last >= resp.Slots {
		return resp.ErrNotInteger
	}
	a.imports.Kept, a.imports.Failed, a.imports.Failure = 0, 0, ""
	for db := range Databases {
		switch {
		case databases>>db&1 == 0 || a.m.keys.Stored(db) == 0:
		case first == 0 && last == resp.Slots-1 && len(args[3]) == 0:
			a.imported(db, "FLUSHDB")
		default:
			for slot := first; slot <= last; slot++ {
				for _, key := range a.m.keys.ListSlot(db, int(slot), a.m.keys.Stored(db), a.in(db).Logged()) {
					if bytes.HasPrefix(key, args[3]) {
						a.imported(db, "DEL", key)
					}
				}
			}
		}
	}
	return nil
}

// importBatchSize is the number of a step's commands decoded at a time.
const workAtOnce = 64

const (
	errWork        resp.Error = "ERR the commands of this step are damaged"
	errNotImported resp.Error = "ERR an import cannot run this command"
)

// runImportStep runs the commands of a step. Their replies are discarded, so errors are counted
// instead.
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
		a.m.ahead.drop() // the reader reuses the commands' memory
	}
	a.fuses = fuses
	return nil
}

func (a *applier) exists(db int, key []byte, hint int) bool {
	t := a.in(db)
	t.Expect(&a.m.ahead.keys, hint)
	return t.Exists(key)
}

// runForImport runs a command on behalf of the active import.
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

// importGrowth sums Growth over the commands of an import step.
func importGrowth(m *Machine, b []byte) (n int64) {
	if !work.Valid(b) {
		return 0
	}
	for r := work.NewReader(b); r.Next(workAtOnce); {
		for _, cmd := range r.Commands {
			if c, err := m.status.find(cmd.Args); err == nil && !c.Own {
				n += m.Growth(int(cmd.OwnDB), cmd.Args)
			}
		}
	}
	return n
}
