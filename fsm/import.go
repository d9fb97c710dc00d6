package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
)

// importLifetime is how long a shared import is remembered without a step, in milliseconds.
const importLifetime = 24 * 60 * 60 * 1000

var (
	errImportText  = resp.Error(fmt.Sprintf("ERR an import's name, owner and position have at most %d bytes", system.MostImportText))
	errManyImports = resp.Error(fmt.Sprintf("ERR there are %d imports already: see RAFT.IMPORT LIST", system.MostImports))
)

// importing is RAFT.IMPORT. sub is its subcommand.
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

// openImport does nothing for the owner that the import has: it may not have got the reply.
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
		one = system.Import{Name: name, Mode: mode} // its position says nothing about the keys
	}
	if owner != one.Owner {
		one.Owner, one.Step = owner, 0
	}
	a.noteImport(one, w)
	return nil
}

// empty says whether there are neither keys nor functions.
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

// importStep is CLEAR or RUN. A step that was done before is answered as if it had been done now.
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

// noteImport stores an import, and answers with it.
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

// shutOut says whether a command must be refused because an import owns all keys and functions.
// A script is let in, and refused its first write.
func (a *applier) shutOut(c *command) bool {
	return a.system.Importing() != system.SharedImport && a.imports == nil &&
		(c.Write != nil || c.Words > 0 || c.Container == "FUNCTION" && !c.canRead())
}

// isRun says whether a call is of RAFT.IMPORT RUN.
func isRun(c *command) bool { return c.Container == commands.NameImport && c.Name == "RUN" }

// clear removes keys. args are a bit for each database, two slots and a prefix.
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
