package global

import (
	"bytes"
	"errors"
	"slices"

	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// Patch brings a group's common state closer to the home group's.
type Patch struct {
	// Term is the Manifest's term. The patch is rejected in any other term, because another leader may have
	// changed the state.
	Term     uint64
	Revision uint64 // the home group's shard.State.Common
	Partial  bool   `json:",omitempty"` // the group needs more patches to reach Revision
	Users    uint64 // the revision of the users
	Settings []system.Value
	Remove   [][]byte `json:",omitempty"` // sorted keys, including those of the items that Add replaces
	Add      []Item   `json:",omitempty"`
	// OnlyUsers is set if the patch changes nothing but users, and holds the names whose keys are in Remove. It
	// saves hashing every user's name. Binaries that ignore it reach the same state.
	OnlyUsers [][]byte `json:",omitempty"`
}

// UsersPatch returns the Patch for a group that has the users from, and otherwise the same common state as home.
// It returns nil if the difference is too large for one patch.
func UsersPatch(home *system.State, from *system.Users, term uint64) *Patch {
	p, size := &Patch{Term: term, Revision: home.Shards().Common, Users: home.Users().Rev(), Settings: home.Overrides()}, 0
	for u := range from.Diff(home.Users()) {
		if size += len(u.Name) + len(u.Rules); size > maxPatchBytes || len(p.Remove) == maxPatchItems {
			return nil
		}
		name := []byte(u.Name)
		if p.OnlyUsers, p.Remove = append(p.OnlyUsers, name), append(p.Remove, keyOf(User, name)); u.Rules != "" {
			p.Add = append(p.Add, Item{Kind: User, Name: name, Text: []byte(u.Rules), N: u.Born})
		}
	}
	slices.SortFunc(p.Remove, bytes.Compare)
	return p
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
	if len(p.Remove) == len(p.OnlyUsers) && len(p.Add) <= len(p.OnlyUsers) && !p.Partial && p.Users > s.Users().Rev() {
		return p.applyUsers(next)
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
		if _, err := cache.Load(it.Text, nil); err != nil { // the home group has accepted it
			return nil, err
		}
	}
	if cache.Libraries = libraries; !p.Partial {
		next = next.WithShards(s.Shards().WithCommon(p.Revision))
	}
	return next, nil
}

// applyUsers applies a result of UsersPatch, or a patch without items.
func (p *Patch) applyUsers(s *system.State) (*system.State, error) {
	var changes []system.User
	for _, name := range p.OnlyUsers {
		changes = append(changes, system.User{Name: string(name)})
	}
	for _, it := range p.Add {
		changes = append(changes, system.User{Name: string(it.Name), Rules: string(it.Text), Born: it.N})
	}
	return s.WithShards(s.Shards().WithCommon(p.Revision)).WithChangedUsers(p.Users, changes)
}

func (p *Patch) users(s *system.State) *system.Users {
	list := slices.DeleteFunc(slices.Clone(s.Users().List()), func(u system.User) bool { return p.removes(User, u.Name) })
	for _, it := range p.added(User) {
		list = append(list, system.User{Name: string(it.Name), Rules: string(it.Text), Born: it.N})
	}
	if p.Partial { // keep the revision at or above the Born of every outdated user
		return system.NewUsers(max(p.Users, s.Users().Rev()), list)
	}
	return system.NewUsers(p.Users, list)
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

// ApplyTo returns c after the patch.
func (p *Patch) ApplyTo(c *schema.Catalog) (next *schema.Catalog, err error) {
	next = c
	for _, d := range c.List() {
		if p.removes(Index, d.Name) {
			next = next.Without(d.Name)
		}
	}
	for _, d := range c.Drops() {
		if p.removes(Index, d.Name) {
			next = next.Without(d.Name)
		}
	}
	for _, d := range c.Dictionaries() {
		if p.removes(Dictionary, d.Name) {
			next = next.WithoutDictionary(d.Name)
		}
	}
	for _, it := range append(p.added(Index), p.added(Dictionary)...) {
		if next, err = next.Load(it.Text); err != nil {
			return nil, err
		}
	}
	return next, nil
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
// It leaves the revision of the users above 0, from which the nodes of another group know that they have received
// the users.
func (a *Adoption) Apply(s *system.State) (*system.State, error) {
	list := slices.Clone(s.Users().List())
	for _, it := range a.Users {
		if _, logged := s.Users().Get(string(it.Name)); !logged {
			list = append(list, system.User{Name: string(it.Name), Rules: string(it.Text)})
		}
	}
	if len(list) == s.Users().Len() && s.Users().Rev() > 0 {
		return s, nil
	}
	return s.WithUsers(system.NewUsers(s.Users().Rev()+1, list))
}

// Revise returns s with the next revision of the common state, if s belongs to a home group.
func Revise(s *system.State) *system.State {
	if shards := s.Shards(); shards != nil && shards.IsHome() {
		return s.WithShards(shards.WithCommon(shards.Common + 1))
	}
	return s
}

// AfterConfigure raises the revision of the common state if a Configure step has first sharded the cluster, or has
// registered a recovered home group. before is the sharding state before the step, and wall is the time in Unix
// milliseconds.
func AfterConfigure(s *system.State, before *shard.State, wall int64) *system.State {
	switch {
	case before == nil: // a new group starts at revision 0, and must see that it is behind
		return Revise(s)
	case before.Has(shard.Home, s.ClusterID()):
		return s
	}
	// The recovery may have lost revisions that other groups have seen. The time in microseconds exceeds them all.
	revision := max(uint64(wall)*1000, before.Common+1, s.Users().Rev())
	s, _ = s.WithUsers(system.NewUsers(revision, s.Users().List())) // the users stay valid
	return s.WithShards(s.Shards().WithCommon(revision))
}
