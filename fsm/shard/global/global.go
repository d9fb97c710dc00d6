// Package global defines how the groups of a sharded cluster copy the state that they have in common: users,
// settings, function libraries, loaded scripts and index definitions. A group sends the home group a manifest of what
// it has, and logs the Patch that it gets back. The package knows nothing of networks.
// See server/internal/shard/home/DESIGN.md.
package global

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/system"
)

// Diff stops adding items to a Patch at any of these limits. An item has at most 2 MiB.
const (
	maxPatchBytes = 2 << 20
	maxPatchItems = 1024
	maxPatchSteps = 10_000_000 // for loading its libraries; about 100 ms
)

// Step is a logged change to the common state. Exactly one field is set. It is stored as JSON, so field names are
// part of the format.
type Step struct {
	// In the home group:
	Adopt *Adoption        `json:",omitempty"`
	Uses  []replycache.Use `json:",omitempty"`
	// In the other groups:
	Patch     *Patch            `json:",omitempty"`
	Loans     []replycache.Loan `json:",omitempty"`
	FlushEval bool              `json:",omitempty"` // removes the scripts that EVAL has cached
}

// Args returns the system command for st.
func (st Step) Args() [][]byte {
	text, _ := json.Marshal(st) // cannot fail for these types
	return [][]byte{[]byte(system.CmdCommon), text}
}

// ParseStep is the inverse of Args.
func ParseStep(args [][]byte) (st Step, err error) {
	if len(args) != 2 || json.Unmarshal(args[1], &st) != nil {
		err = errors.New("malformed change to the common state")
	}
	return st, err
}

// Kind is the type of an Item.
type Kind byte

// The kinds of items.
const (
	User Kind = iota
	Library
	Script
	Index
	Dictionary
)

// Item is a user, a function library, a loaded script, the definition of a search index, or a dictionary for spelling.
type Item struct {
	Kind       Kind
	Name, Text []byte
	N          uint64 `json:",omitempty"` // a user's Born, or a library's API
	steps      int    // the cost of loading a library
}

const digestSize = 16

func digest(n uint64, text []byte) []byte {
	h := sha256.New()
	h.Write(binary.BigEndian.AppendUint64(nil, n))
	h.Write(text)
	return h.Sum(nil)[:digestSize]
}

func keyOf(k Kind, name []byte) []byte { return digest(uint64(k), name) }

func (it *Item) entry() Entry {
	if it.Kind == Script { // its name is a digest of its text
		return Entry{Key: keyOf(it.Kind, it.Name)}
	}
	return Entry{keyOf(it.Kind, it.Name), digest(it.N, it.Text)}
}

// Entry holds the digests of an item's name and content.
type Entry struct{ Key, Sum []byte }

func compareKeys(a, b Entry) int { return bytes.Compare(a.Key, b.Key) }

// State is an immutable view of one group's common state.
type State struct {
	Term      uint64 // of the last applied entry
	System    *system.State
	Libraries script.Libraries
	Scripts   []*script.Script // only the loaded scripts
	Catalog   *schema.Catalog
}

// items yields every Item. The default user comes first, so that even a partial Patch sets its password.
func (s *State) items(yield func(Item)) {
	user := func(u system.User) { yield(Item{User, []byte(u.Name), []byte(u.Rules), u.Born, 0}) }
	first, logged := s.System.Users().Get("default")
	if logged {
		user(first)
	}
	for _, u := range s.System.Users().List() {
		if u != first {
			user(u)
		}
	}
	for _, l := range s.Libraries.List() {
		yield(Item{Library, []byte(l.Name), l.Code, uint64(l.API), l.LoadSteps()})
	}
	for _, sc := range s.Scripts {
		yield(Item{Script, []byte(sc.Name), sc.Text, 0, 0})
	}
	for name, data := range s.Catalog.Common() {
		yield(Item{Index, []byte(name), data, 0, 0})
	}
	for _, d := range s.Catalog.Dictionaries() {
		yield(Item{Dictionary, []byte(d.Name), d.Encode(), 0, 0})
	}
}

// Manifest describes a group's State. At the limits for users, libraries and scripts, its JSON has 7 MiB.
type Manifest struct {
	Term    uint64
	Entries []Entry // sorted by key
	Indexes bool    `json:",omitempty"` // the group's cluster version has search indexes
}

// Manifest returns the description of s.
func (s *State) Manifest() Manifest {
	m := Manifest{Term: s.Term, Indexes: s.System.Effective() >= feature.Search}
	s.items(func(it Item) { m.Entries = append(m.Entries, it.entry()) })
	slices.SortFunc(m.Entries, compareKeys)
	return m
}

// Diff returns the next Patch for the group that sent m. s is the state of the home group.
func (s *State) Diff(m Manifest) *Patch {
	p := &Patch{Term: m.Term, Revision: s.System.Shards().Common, Users: s.System.Users().Rev(), Settings: s.System.Overrides()}
	keep, size, steps := make([]bool, len(m.Entries)), 0, 0
	s.items(func(it Item) {
		e := it.entry()
		switch i, known := slices.BinarySearchFunc(m.Entries, e, compareKeys); {
		case known && bytes.Equal(m.Entries[i].Sum, e.Sum):
			keep[i] = true
		case size < maxPatchBytes && len(p.Add) < maxPatchItems && steps < maxPatchSteps:
			p.Add, size, steps = append(p.Add, it), size+len(it.Name)+len(it.Text), steps+it.steps
		default:
			p.Partial = true
			// Keep an outdated user until a later patch replaces it, because removing it would disconnect its
			// clients. Remove an outdated library now, because its functions may have moved to an added library.
			if known && it.Kind == User {
				keep[i] = true
			}
		}
	})
	for i, e := range m.Entries {
		if !keep[i] {
			p.Remove = append(p.Remove, e.Key)
		}
	}
	return p
}
