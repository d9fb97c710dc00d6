package global

import (
	"bytes"
	"errors"
	"slices"

	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// Patch brings a group's common state closer to the home group's.
type Patch struct {
	// Term is that of the Manifest. In any other term, another leader may have changed the state.
	Term     uint64
	Revision uint64 // the home group's shard.State.Common
	Partial  bool   `json:",omitempty"` // the group needs more patches to reach Revision
	Users    uint64 // the revision of the users
	Settings []system.Value
	Remove   [][]byte `json:",omitempty"` // sorted keys, including those of the items that Add replaces
	Add      []Item   `json:",omitempty"`
}

// Apply changes cache and returns the next system state. After an error, only loaded scripts may have changed.
func (p *Patch) Apply(s *system.State, cache *script.Cache, term uint64) (*system.State, error) {
	if p.Term != term || p.Revision <= s.Shards().Common {
		return nil, errors.New("the copy of the common state is out of date")
	}
	next, err := s.ReplaceSettings(p.Settings)
	if err != nil {
		return nil, err
	}
	if users := p.users(s); !users.Equal(s.Users()) {
		if next, err = next.WithUsers(users); err != nil {
			return nil, err
		}
	}
	libraries, err := p.libraries(cache.Libraries, script.APIOf(s.Effective()))
	if err != nil {
		return nil, err
	}
	cache.Remove(func(sc *script.Script) bool { return p.removes(Script, sc.Name) })
	for _, it := range p.added(Script) {
		if _, err := cache.Load(it.Text); err != nil {
			return nil, err
		}
	}
	if cache.Libraries = libraries; !p.Partial {
		next = next.WithShards(s.Shards().WithCommon(p.Revision))
	}
	return next, nil
}

func (p *Patch) users(s *system.State) *system.Users {
	list := slices.DeleteFunc(slices.Clone(usersOf(s)), func(u system.User) bool { return p.removes(User, u.Name) })
	for _, it := range p.added(User) {
		list = append(list, system.User{Name: string(it.Name), Rules: string(it.Text), Born: it.N})
	}
	if p.Partial { // an outdated user may have a later Born
		return &system.Users{Revision: max(p.Users, s.Users().Rev()), List: list}
	}
	return &system.Users{Revision: p.Users, List: list}
}

func (p *Patch) libraries(l script.Libraries, newest script.API) (script.Libraries, error) {
	for _, lib := range l.List() {
		if p.removes(Library, lib.Name) {
			l, _ = l.Without(lib.Name)
		}
	}
	for _, it := range p.added(Library) {
		if it.N > uint64(newest) {
			return l, errors.New("a function library needs a newer cluster version")
		}
		if _, err := l.Load(it.Text, script.API(it.N), false); err != nil {
			return l, err
		}
	}
	return l, nil
}

func (p *Patch) added(k Kind) []Item {
	return slices.DeleteFunc(slices.Clone(p.Add), func(it Item) bool { return it.Kind != k })
}

func (p *Patch) removes(k Kind, name string) (found bool) {
	if len(p.Remove) > 0 {
		_, found = slices.BinarySearchFunc(p.Remove, keyOf(k, []byte(name)), bytes.Compare)
	}
	return found
}

// Adoption logs users that so far exist only in a node's configuration.
type Adoption struct{ Users []Item }

// NewAdoption returns an Adoption of as many users as fit into a step.
func NewAdoption(users []system.User) *Adoption {
	a, size := new(Adoption), 0
	for i := 0; i < min(len(users), maxPatchItems) && size < maxPatchBytes; i++ {
		a.Users = append(a.Users, Item{Name: []byte(users[i].Name), Text: []byte(users[i].Rules)})
		size += len(users[i].Name) + len(users[i].Rules)
	}
	return a
}

// Apply adds the users that s lacks. Their Born stays 0, so they keep their sessions and idempotency keys.
// Afterwards the revision of the users is never 0, by which a group's nodes recognize their first copy.
func (a *Adoption) Apply(s *system.State) (*system.State, error) {
	list := slices.Clone(usersOf(s))
	for _, it := range a.Users {
		if _, logged := s.Users().Get(string(it.Name)); !logged {
			list = append(list, system.User{Name: string(it.Name), Rules: string(it.Text)})
		}
	}
	if len(list) == len(usersOf(s)) && s.Users().Rev() > 0 {
		return s, nil
	}
	return s.WithUsers(&system.Users{Revision: s.Users().Rev() + 1, List: list})
}

// Revise returns s with the next revision of the common state, if s belongs to a home group.
func Revise(s *system.State) *system.State {
	if shards := s.Shards(); shards != nil && shards.IsHome() {
		return s.WithShards(shards.WithCommon(shards.Common + 1))
	}
	return s
}

// AfterConfigure revises the common state of a home group whose sharding state was before until a Configure
// step. wall is the time in Unix milliseconds.
func AfterConfigure(s *system.State, before *shard.State, wall int64) *system.State {
	switch {
	case before == nil: // a new group, at revision 0, must be behind
		return Revise(s)
	case before.Has(shard.Home, s.ClusterID()):
		return s
	}
	// The group was recovered. The time in microseconds exceeds the revisions that it has lost.
	revision := max(uint64(wall)*1000, before.Common+1, s.Users().Rev())
	s, _ = s.WithUsers(&system.Users{Revision: revision, List: usersOf(s)}) // the users stay valid
	return s.WithShards(s.Shards().WithCommon(revision))
}
