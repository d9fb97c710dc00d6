// Package ingest implements RAFT.IMPORT, which raftkv import and raftkv restore send. The imports are part
// of the immutable system.State, so each function returns the next state, even with an error.
//
// An import is a sequence of numbered steps. A step carries a batch of commands and the source's
// position after them, all in one log entry. A repeated step is only acknowledged and a step after a gap is
// rejected, so the importer can pipeline and resend. OPEN names a random owner: a second process takes over
// at the stored position, and fences out the first.
package ingest

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Lifetime is how long an idle shared import is retained, in milliseconds.
const Lifetime = 24 * 60 * 60 * 1000

// Errors for the limits on imports.
var (
	ErrTextTooLong = resp.Error(fmt.Sprintf("ERR an import's name, owner and position have at most %d bytes", system.MaxImportText))
	ErrTooMany     = resp.Error(fmt.Sprintf("ERR there are %d imports already: see RAFT.IMPORT LIST", system.MaxImports))
)

// Call is one call of RAFT.IMPORT.
type Call struct {
	Args  [][]byte
	Now   int64 // log time
	Reply *resp.Writer
}

// IsRun reports whether c is RAFT.IMPORT RUN.
func IsRun(c *dispatch.Command) bool { return c.Container == generic.NameImport && c.Name == "RUN" }

// List implements LIST.
func (c Call) List(s *system.State) {
	c.Reply.Array(len(s.Imports()))
	for _, imp := range s.Imports() {
		writeImport(c.Reply, imp, s)
	}
}

// Open implements OPEN. It is idempotent for the current owner, which may have lost the first reply. isEmpty
// reports whether the group has no data that an exclusive import would erase.
func (c Call) Open(s *system.State, isEmpty func() bool) (*system.State, error) {
	name, owner := string(c.Args[2]), string(c.Args[3])
	modeIndex := slices.IndexFunc(system.ImportModes, func(mode string) bool { return dispatch.IsKeyword(c.Args[4], mode) })
	mode, force := system.ImportMode(modeIndex), len(c.Args) == 6 && dispatch.IsKeyword(c.Args[5], "FORCE")
	switch {
	case modeIndex < 0 || len(c.Args) > 5 && !force:
		return s, resp.ErrSyntax
	case max(len(name), len(owner)) > system.MaxImportText:
		return s, ErrTextTooLong
	case mode == system.SharedImport && s.Importing() != system.SharedImport:
		return s, resp.ErrImporting
	case mode != system.SharedImport && s.Importing() == system.SharedImport && !force && !isEmpty():
		return s, resp.ErrNotEmpty
	}
	s = s.WithoutImports(func(imp system.Import) bool {
		return imp.Mode == system.SharedImport && imp.Seen+Lifetime < c.Now
	})
	imp, exists := s.Import(name)
	if !exists && len(s.Imports()) == system.MaxImports {
		return s, ErrTooMany
	}
	s, err := abortMove(s)
	if err != nil {
		return s, err
	}
	if !exists || mode != imp.Mode || mode == system.SharedImport && owner != imp.Owner {
		imp = system.Import{Name: name, Mode: mode} // start over, because the old position no longer matches the keys
	}
	if owner != imp.Owner {
		imp.Owner, imp.Step = owner, 0
	}
	imp.Seen = c.Now
	s = s.WithImport(imp)
	writeImport(c.Reply, imp, s)
	return s, nil
}

// Close implements CLOSE.
func (c Call) Close(s *system.State) (*system.State, error) {
	imp, exists := s.Import(string(c.Args[2]))
	switch {
	case len(c.Args) > 4:
		return s, resp.ErrSyntax
	case !exists:
		c.Reply.Int(0)
		return s, nil
	case len(c.Args) == 4 && string(c.Args[3]) != imp.Owner:
		return s, resp.ErrImportTaken
	}
	c.Reply.Int(1)
	return s.WithoutImports(func(other system.Import) bool { return other.Name == imp.Name }), nil
}

// BeginStep checks a call of CLEAR or RUN, and returns the step to execute. The step is nil after an error,
// and for a repeated step, which BeginStep acknowledges.
func (c Call) BeginStep(s *system.State) (*Step, *system.State, error) {
	imp, exists := s.Import(string(c.Args[2]))
	number, isNumber := decimal.ParseInt(c.Args[4])
	switch {
	case !isNumber || number < 1:
		return nil, s, resp.ErrNotInteger
	case len(c.Args[5]) > system.MaxImportText:
		return nil, s, ErrTextTooLong
	case !exists:
		return nil, s, resp.ErrNoImport
	case string(c.Args[3]) != imp.Owner:
		return nil, s, resp.ErrImportTaken
	case uint64(number) <= imp.Step:
		writeImport(c.Reply, imp, nil)
		return nil, s, nil
	case uint64(number) > imp.Step+1:
		return nil, s, resp.Error("TRYAGAIN step " + strconv.FormatUint(imp.Step+1, 10) + " of this import is missing")
	case imp.Mode == system.SharedImport && s.Importing() != system.SharedImport:
		return nil, s, resp.ErrImporting
	}
	s, err := abortMove(s) // a move may have begun while a shared import was idle
	if err != nil {
		return nil, s, err
	}
	return &Step{imp: imp, args: c.Args[6:]}, s, nil
}

// EndStep records and acknowledges a step that has succeeded.
func (c Call) EndStep(st *Step, s *system.State) *system.State {
	st.imp.Step, st.imp.Position, st.imp.Seen = st.imp.Step+1, string(c.Args[5]), c.Now
	writeImport(c.Reply, st.imp, nil)
	return s.WithImport(st.imp)
}

// writeImport describes imp and, unless s is nil, what an importer needs to know about the group.
func writeImport(w *resp.Writer, imp system.Import, s *system.State) {
	fields, atomic := 7, s != nil && s.Effective() >= feature.AtomicLimits
	if atomic {
		fields++
	}
	versioned := s != nil && s.Effective() >= feature.ImportVersion
	if versioned {
		fields++
	}
	if s.Shards().Sharded() {
		w.Map(fields + 3)
		writeGroup(w, s.Shards())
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
	if versioned {
		w.BulkString("version")
		w.Int(int64(s.Effective()))
	}
}
