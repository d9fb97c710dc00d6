package system

import (
	"fmt"
	"slices"
	"strings"
)

// Import is a data transfer in progress. It arrives in numbered steps, so that each is applied
// exactly once however often it is resent.
type Import struct {
	Name string
	Mode ImportMode
	// Owner is the random ID of the process that may send steps.
	Owner string
	// Step is the number of the last step applied, or 0.
	Step uint64
	// Position is the source position after that step. It survives a change of owner.
	Position string
	// Seen is the log time of the last step.
	Seen int64
	// Kept counts the existing keys that were not replaced, and Failed the commands that failed,
	// since the last CLEAR. Failure describes the first failure.
	Kept, Failed uint64
	Failure      string
}

// ImportMode determines how an import affects other clients.
type ImportMode uint8

const (
	// SharedImport writes like any other client.
	SharedImport ImportMode = iota
	// ExclusiveImport rejects all other writes, because a full resync could erase them.
	ExclusiveImport
	// ReplicaImport is exclusive, and replays commands that a source server has already run. Keys
	// do not expire during the import; they are kept until the source deletes them.
	ReplicaImport
)

// ImportModes holds the name of each ImportMode.
var ImportModes = []string{"shared", "exclusive", "replica"}

const (
	// MaxImports caps the open imports. It allows one for each master of the largest Redis Cluster.
	MaxImports = 1024
	// MaxImportText is the maximum length of a name, owner or position.
	MaxImportText = 512
)

// Imports returns all imports, ordered by name. The caller must not change the slice.
func (s *State) Imports() []Import {
	if s == nil {
		return nil
	}
	return s.imports
}

// Import returns the import with this name.
func (s *State) Import(name string) (Import, bool) {
	if i, ok := findImport(s.Imports(), name); ok {
		return s.imports[i], true
	}
	return Import{}, false
}

// Importing returns the strictest mode of all imports.
func (s *State) Importing() ImportMode {
	if s == nil {
		return SharedImport
	}
	return s.importing
}

// WithImport returns a copy of s with imp, replacing any import of the same name.
func (s *State) WithImport(imp Import) *State {
	all := slices.Clone(s.Imports())
	if i, ok := findImport(all, imp.Name); ok {
		all[i] = imp
	} else {
		all = slices.Insert(all, i, imp)
	}
	return s.withImports(all)
}

// WithoutImports returns a copy of s without the imports for which remove returns true.
func (s *State) WithoutImports(remove func(Import) bool) *State {
	return s.withImports(slices.DeleteFunc(slices.Clone(s.Imports()), remove))
}

// WithImports validates the imports of a snapshot and returns a copy of s with them.
func (s *State) WithImports(all []Import) (*State, error) {
	for i, imp := range all {
		if imp.Mode > ReplicaImport || i > 0 && all[i-1].Name >= imp.Name || i == MaxImports {
			return nil, fmt.Errorf("import %q has an unknown mode, is out of order, or exceeds the limit of %d imports", imp.Name, MaxImports)
		}
	}
	return s.withImports(all), nil
}

func (s *State) withImports(all []Import) *State {
	next := s.clone()
	next.imports, next.importing = all, SharedImport
	for i := range all {
		next.importing = max(next.importing, all[i].Mode)
	}
	return next
}

func findImport(all []Import, name string) (int, bool) {
	return slices.BinarySearchFunc(all, name, func(imp Import, name string) int { return strings.Compare(imp.Name, name) })
}
