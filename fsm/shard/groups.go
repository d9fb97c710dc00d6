package shard

import (
	"errors"
	"fmt"
)

// ErrCrossSlotAllowed rejects a second group while commands may still use several slots.
var ErrCrossSlotAllowed = errors.New("commands may still use several slots: check your application with CONFIG SET cross-slot count, then run CONFIG SET cross-slot refuse")

// Initial returns the state of a cluster with the given UUID whose only group is the home group.
func Initial(id string) *State {
	all := Table{{All(), Assignment{Group: Home}}}
	directory := Directory{Groups: []Group{{Name: Home, ID: id}}, Plan: all}
	return &State{Self: Home, Status: Active, Map: Map{Cluster: id, Directory: directory, Owners: all}}
}

func (s *State) configure(m *Map, env *Env) error {
	switch {
	case s.Self != Home || s.Status == Retired || !m.Has(Home, env.ID):
		return errors.New("only the home group can change the groups")
	case m.Revision <= s.Revision: // the leader proposes the revision that it read, plus one
		return errors.New("the groups were changed concurrently; try again")
	case len(m.Groups) > 1 && !env.OneSlot:
		return ErrCrossSlotAllowed
	}
	s.setDirectory(&m.Directory, env)
	s.mergeHints(m)
	for _, span := range s.Owners {
		if _, ok := s.Group(span.Group); !ok && s.Status == Active {
			return fmt.Errorf("group %s still owns slots %s", span.Group, span.Slots)
		}
	}
	return nil
}

// enroll makes a waiting group a member. A group that replaces a lost group starts as recovered, because it
// must ask every other group which slots the lost group owned.
func (s *State) enroll(m *Map, env *Env) error {
	g, _ := m.Group(s.Self)
	switch {
	case s.Status != Waiting:
		return s.learn(m, env)
	case g.ID != env.ID:
		return fmt.Errorf("group %s has not been added", s.Self)
	case g.Replacement:
		s.Status = Recovered
	case len(m.Owners.Of(s.Self)) > 0:
		return fmt.Errorf("the map lists slots of an earlier group named %s", s.Self)
	default:
		s.Status = Active
	}
	s.Map = Map{Cluster: m.Cluster, Directory: m.Directory, Owners: m.Owners}
	s.mergeHints(m)
	return nil
}

func (s *State) learn(m *Map, env *Env) error {
	if s.Status == Waiting || m.Cluster != s.Cluster {
		return fmt.Errorf("group %s is not part of cluster %s", s.Self, m.Cluster)
	}
	if s.acceptsDirectory(&m.Directory) {
		s.setDirectory(&m.Directory, env)
	}
	s.mergeHints(m)
	return nil
}

func (s *State) setDirectory(d *Directory, env *Env) {
	if s.Status == Active && !d.Has(s.Self, env.ID) {
		s.Status = Retired
		*s = *s.AbortMove()
	}
	if s.Out != nil {
		// A target with a new UUID was recovered, and may have lost its sealed copy.
		if target, _ := s.Group(s.Out.Target); !d.Has(target.Name, target.ID) {
			*s = *s.AbortMove()
		}
	}
	s.Directory = *d
}

// reinstate activates a recovered group. For each slot it adopts the owner with the highest epoch, even if the
// group believed the slot to be its own. m.Owners merges the reports of all groups at revision m.Revision. By
// then each of them rejects this group's old UUID, so no move with the old group can still complete.
func (s *State) reinstate(m *Map, env *Env) error {
	if s.Status != Recovered || !s.Has(s.Self, env.ID) || m.Revision != s.Revision || s.Common == 0 && !s.IsHome() {
		return fmt.Errorf("group %s is not ready to be reinstated", s.Self)
	}
	s.Status, s.Owners, s.In = Active, s.Owners.Merge(m.Owners), nil
	if out := s.Out; out != nil && s.Owners.MaxEpoch(out.Slots) >= out.Epoch { // the target has taken the slots
		s.Owners, s.Out = s.Owners.Merge(Table{out.Result()}), nil
	}
	return nil
}
