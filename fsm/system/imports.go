package system

import (
	"fmt"
	"slices"
	"strings"
)

// Import is a transfer of data into the cluster that has begun and not ended. It comes in numbered
// steps, so that none is done twice or left out, however often it is sent.
type Import struct {
	Name string
	Mode ImportMode
	// Owner is the process that may send steps. It chooses the word itself, at random.
	Owner string
	// Step is the number of its last step, 0 before the first.
	Step uint64
	// Position is what that step has said of its place in the source. It stays for the next owner.
	Position string
	// Seen is the logged time of the last step.
	Seen int64
	// Kept counts the keys that were not replaced, and Failed the commands that gave an error,
	// both since the keys were last cleared. Failure tells of the first such command.
	Kept, Failed uint64
	Failure      string
}

// ImportMode says what an import means for the cluster's other clients.
type ImportMode uint8

const (
	// SharedImport writes as any client does.
	SharedImport ImportMode = iota
	// ExclusiveImport has all other writes refused, because it may remove them.
	ExclusiveImport
	// ReplicaImport is exclusive, and replays the commands of another server, which has run them
	// earlier. So keys do not expire for it, and are kept until that server removes them.
	ReplicaImport
)

// ImportModes are their names.
var ImportModes = []string{"shared", "exclusive", "replica"}

const (
	// MostImports is enough for one from each master of the largest Redis Cluster.
	MostImports = 1024
	// MostImportText is the length of the longest name, owner and position.
	MostImportText = 512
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

// WithImport returns the state with an import, in place of one with the same name.
func (s *State) WithImport(one Import) *State {
	all := slices.Clone(s.Imports())
	if i, ok := findImport(all, one.Name); ok {
		all[i] = one
	} else {
		all = slices.Insert(all, i, one)
	}
	return s.withImports(all)
}

// WithoutImports returns the state without the imports for which ends is true.
func (s *State) WithoutImports(ends func(Import) bool) *State {
	return s.withImports(slices.DeleteFunc(slices.Clone(s.Imports()), ends))
}

// WithImports returns the state with the imports of a snapshot. The error says what is invalid.
func (s *State) WithImports(all []Import) (*State, error) {
	for i, one := range all {
		if one.Mode > ReplicaImport || i > 0 && all[i-1].Name >= one.Name || i == MostImports {
			return nil, fmt.Errorf("import %q has an unknown mode, is out of order, or is one too many", one.Name)
		}
	}
	return s.withImports(all), nil
}

func (s *State) withImports(all []Import) *State {
	next := s.with(s.Members(), s.Departures())
	next.imports, next.importing = all, SharedImport
	for i := range all {
		next.importing = max(next.importing, all[i].Mode)
	}
	return next
}

func findImport(all []Import, name string) (int, bool) {
	return slices.BinarySearchFunc(all, name, func(one Import, name string) int { return strings.Compare(one.Name, name) })
}
