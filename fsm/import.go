package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// importLifetime is how long an idle shared import is retained, in milliseconds.
const importLifetime = 24 * 60 * 60 * 1000

var (
	errImportTextTooLong = resp.Error(fmt.Sprintf("ERR an import's name, owner and position have at most %d bytes", system.MaxImportText))
	errTooManyImports    = resp.Error(fmt.Sprintf("ERR there are %d imports already: see RAFT.IMPORT LIST", system.MaxImports))
)

// importCommand implements RAFT.IMPORT.
func (a *applier) importCommand(sub string, args [][]byte, w *resp.Writer) error {
	switch sub {
	case "OPEN":
		return a.openImport(args, w)
	case "CLOSE":
		return a.closeImport(args, w)
	case "LIST":
		w.Array(len(a.system.Imports()))
		for _, imp := range a.system.Imports() {
			writeImport(w, imp, a.system)
		}
		return nil
	}
	return a.importStep(sub, args, w)
}

// openImport implements RAFT.IMPORT OPEN. It is idempotent for the current owner, which may have
// lost the first reply.
func (a *applier) openImport(args [][]byte, w *resp.Writer) error {
	name, owner := string(args[2]), string(args[3])
	modeIndex := slices.IndexFunc(system.ImportModes, func(mode string) bool { return isKeyword(args[4], mode) })
	mode, force := system.ImportMode(modeIndex), len(args) == 6 && isKeyword(args[5], "FORCE")
	switch {
	case modeIndex < 0 || len(args) > 5 && !force:
		return resp.ErrSyntax
	case max(len(name), len(owner)) > system.MaxImportText:
		return errImportTextTooLong
	case mode == system.SharedImport && a.system.Importing() != system.SharedImport:
		return resp.ErrImporting
	case mode != system.SharedImport && a.system.Importing() == system.SharedImport && !force && !a.isEmpty():
		return resp.ErrNotEmpty
	}
	a.system = a.system.WithoutImports(func(imp system.Import) bool {
		return imp.Mode == system.SharedImport && imp.Seen+importLifetime < a.now
	})
	imp, exists := a.system.Import(name)
	if !exists && len(a.system.Imports()) == system.MaxImports {
		return errTooManyImports
	}
	if err := (shardApplier{a}).yieldToImport(); err != nil {
		return err
	}
	if !exists || mode != imp.Mode || mode == system.SharedImport && owner != imp.Owner {
		imp = system.Import{Name: name, Mode: mode} // start over, because the old position no longer matches the keys
	}
	if owner != imp.Owner {
		imp.Owner, imp.Step = owner, 0
	}
	a.saveImport(imp)
	writeImport(w, imp, a.system)
	return nil
}

// isEmpty reports whether there are no keys and, in the home group, no functions.
func (a *applier) isEmpty() bool {
	for db := range Databases {
		if a.txnFor(db).Len() > 0 {
			return false
		}
	}
	return len(a.m.scripts.cache.Libraries.List()) == 0 || !a.system.Shards().IsHome()
}

func (a *applier) closeImport(args [][]byte, w *resp.Writer) error {
	imp, exists := a.system.Import(string(args[2]))
	switch {
	case len(args) > 4:
		return resp.ErrSyntax
	case !exists:
		w.Int(0)
		return nil
	case len(args) == 4 && string(args[3]) != imp.Owner:
		return resp.ErrImportTaken
	}
	a.system = a.system.WithoutImports(func(other system.Import) bool { return other.Name == imp.Name })
	w.Int(1)
	return nil
}

// importStep implements CLEAR and RUN. A repeated step is acknowledged without running again.
func (a *applier) importStep(sub string, args [][]byte, w *resp.Writer) (err error) {
	imp, exists := a.system.Import(string(args[2]))
	step, isNumber := decimal.ParseInt(args[4])
	switch {
	case !isNumber || step < 1:
		return resp.ErrNotInteger
	case len(args[5]) > system.MaxImportText:
		return errImportTextTooLong
	case !exists:
		return resp.ErrNoImport
	case string(args[3]) != imp.Owner:
		return resp.ErrImportTaken
	case uint64(step) <= imp.Step:
		writeImport(w, imp, nil)
		return nil
	case uint64(step) > imp.Step+1:
		return resp.Error("TRYAGAIN step " + strconv.FormatUint(imp.Step+1, 10) + " of this import is missing")
	case imp.Mode == system.SharedImport && a.system.Importing() != system.SharedImport:
		return resp.ErrImporting
	}
	if err := (shardApplier{a}).yieldToImport(); err != nil { // a shared import may have been idle
		return err
	}
	a.activeImport, a.txn = &imp, nil
	if sub == "RUN" {
		err = a.runImportStep(args[6])
	} else {
		err = a.clearKeys(args[6:])
	}
	a.activeImport, a.txn = nil, nil
	if err == nil {
		imp.Step, imp.Position = uint64(step), string(args[5])
		a.saveImport(imp)
		writeImport(w, imp, nil)
	}
	return err
}

func (a *applier) saveImport(imp system.Import) {
	imp.Seen = a.now
	a.system = a.system.WithImport(imp)
}

// writeImport describes imp and, unless s is nil, what an importer needs to know about the group.
func writeImport(w *resp.Writer, imp system.Import, s *system.State) {
	fields, atomic := 7, s != nil && s.Effective() >= feature.AtomicLimits
	if atomic {
		fields++
	}
	if s.Shards().Sharded() {
		w.Map(fields + 3)
		writeImportGroup(w, s.Shards())
	} else {
		w.Map(fields)
	}
	for _, pair := range [...][2]string{
		{"name", imp.Name}, {"mode", system.ImportModes[imp.Mode]}, {"position", imp.Position}, {"failure", imp.Failure},
	} {
		w.BulkString(pair[0])
		w.BulkString(pair[1])
	}
	for i, n := range [...]uint64{imp.Step, imp.Kept, imp.Failed} {
		w.BulkString([...]string{"step", "kept", "failed"}[i])
		w.Int(int64(n))
	}
	if atomic {
		w.BulkString("atomic") // steps may carry the mark of importstep.Atomic
		w.Int(1)
	}
}

// blockedByImport reports whether an exclusive import forbids c. A script may start, but its first
// write fails.
func (a *applier) blockedByImport(c *command) bool {
	return a.system.Importing() != system.SharedImport && a.activeImport == nil &&
		(c.Write != nil || c.Words > 0 || c.Container == "FUNCTION" && !c.canRead())
}

// isImportRun reports whether c is RAFT.IMPORT RUN.
func isImportRun(c *command) bool { return c.Container == commands.NameImport && c.Name == "RUN" }

// clearKeys removes keys. args are a database bitmap, the first and last slot, and a key prefix.
func (a *applier) clearKeys(args [][]byte) error {
	databases, ok1 := decimal.ParseInt(args[0])
	first, ok2 := decimal.ParseInt(args[1])
	last, ok3 := decimal.ParseInt(args[2])
	if !ok1 || !ok2 || !ok3 || databases>>Databases != 0 || first < 0 || first > last || last >= resp.Slots {
		return resp.ErrNotInteger
	}
	if err := checkImportClear(a.system.Shards(), shard.Range{First: int(first), Last: int(last)}); err != nil {
		return err
	}
	noteClear(a, shard.Range{First: int(first), Last: int(last)}, args[3])
	a.activeImport.Kept, a.activeImport.Failed, a.activeImport.Failure = 0, 0, ""
	for db := range Databases {
		switch {
		case databases>>db&1 == 0 || a.m.keys.Stored(db) == 0:
		case first == 0 && last == resp.Slots-1 && len(args[3]) == 0:
			a.runForImport(db, "FLUSHDB")
		default:
			for slot := first; slot <= last; slot++ {
				for _, key := range a.m.keys.ListSlot(db, int(slot), a.m.keys.Stored(db), a.txnFor(db).Logged()) {
					if bytes.HasPrefix(key, args[3]) {
						a.runForImport(db, "DEL", key)
					}
				}
			}
		}
	}
	return nil
}

// importBatchSize is the number of a step's commands decoded at a time.
const importBatchSize = 64

const (
	errMalformedStep resp.Error = "ERR the commands of this step are damaged"
	errNotImportable resp.Error = "ERR an import cannot run this command"
)

// runImportStep runs the commands of a step. Their replies are discarded, so errors are counted
// instead.
func (a *applier) runImportStep(b []byte) error {
	if !importstep.Valid(b) {
		return errMalformedStep
	}
	if err := checkImportStep(a.system.Shards(), b, a.version()); err != nil {
		return err
	}
	rest, atomic := importstep.CutAtomic(b)
	if !atomic || a.version() < feature.AtomicLimits || a.unit.open {
		a.runImportCommands(b)
		return nil
	}
	// The whole step is the unit, because the source's position is known only between steps.
	a.beginUnit()
	a.runImportCommands(rest)
	if err := a.endUnit(); err != nil {
		a.logged-- // recovery omits the step as well; see endUnit
		return resp.ExecAbort(err)
	}
	return nil
}

func (a *applier) runImportCommands(b []byte) {
	saved := a.breakers
	a.breakers.logged = breaker{armed: true}
	for r := importstep.NewReader(b); !a.unit.aborted() && r.Next(importBatchSize); {
		p := &entry.Proposal{Commands: r.Commands}
		for j := 0; j < len(p.Commands) && !a.unit.aborted(); j++ {
			cmd, db := &p.Commands[j], p.DBOf(j)
			hint := a.m.prefetch.hint(a.m.keys, p, j, nil)
			if r.IfAbsent[j] && isDB(db) && a.exists(db, cmd.Args[1], hint) {
				a.activeImport.Kept++
				continue
			}
			a.applyImported(db, cmd, hint)
		}
		a.m.prefetch.drop() // the reader reuses the commands' memory
	}
	a.breakers = saved
}

func (a *applier) exists(db int, key []byte, hint int) bool {
	t := a.txnFor(db)
	t.Expect(&a.m.prefetch.keys, hint)
	return t.Exists(key)
}

// runForImport runs a command on behalf of the active import.
func (a *applier) runForImport(db int, name string, args ...[]byte) {
	a.applyImported(db, &entry.Command{Args: append([][]byte{[]byte(name)}, args...)}, -1)
}

func (a *applier) applyImported(db int, cmd *entry.Command, hint int) {
	c, err := a.finder.find(cmd.Args, a.version())
	switch {
	case err != nil:
	case !isDB(db):
		err = resp.ErrDBRange
	case c.InMachine || c.Kind != spec.Write || c.Flags&spec.Admin != 0:
		err = errNotImportable
	case a.importLacksMemory(c):
		err, a.unit.limit = errTransactionMemory, errTransactionMemory
	default:
		a.runCommand(db, cmd, nil, hint)
		err = a.lastErr
	}
	if err == nil {
		return
	}
	if a.activeImport.Failed++; a.activeImport.Failed == 1 {
		a.activeImport.Failure = fmt.Sprintf("%.32q", cmd.Args[0])
		if len(cmd.Args) > 1 {
			a.activeImport.Failure += fmt.Sprintf(" %.128q", cmd.Args[1])
		}
		a.activeImport.Failure += fmt.Sprintf(" in database %d: %.256s", db, err)
	}
}

// importLacksMemory reports whether the step has used up the capacity before c. The leader admits a step by
// its predicted size, which misses the undo log and the copies of keys that the step itself creates.
func (a *applier) importLacksMemory(c *command) bool {
	if a.countsMemory() {
		return a.chargeUndoLog(a.m.keys.Bytes()) < 0
	}
	capacity := a.budget.ceiling.capacity
	return a.batch.Version >= feature.WorkingMemory && capacity != 0 && a.m.keys.Bytes() > capacity && c.ReadsSourceKey()
}
