//go:build linux

package volume

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// A Place is one kind of call on one kind of file, such as a read of data/cold/*.
type Place struct {
	Call string // open, read, write, sync, stat, or link for any change of a name
	File string // the volume's name and the path in it, with * for the parts that vary
}

func (p Place) String() string { return p.Call + " " + p.File }

// varying matches the parts of a file name that vary, such as an index or a random suffix. Such a part is a run of
// words that each contain a digit or a capital letter.
var varying = regexp.MustCompile(`[[:alnum:]]*[\dA-Z][[:alnum:]]*([-_.][[:alnum:]]*[\dA-Z][[:alnum:]]*)*`)

// fileKind returns the Place.File of a directory's entry.
func fileKind(dir, name string) string { return dir + "/" + varying.ReplaceAllString(name, "*") }

// Stalls blocks calls by their place, on all volumes of one host. It needs no list of the places. The zero value blocks
// nothing, and its methods are safe for concurrent use.
type Stalls struct {
	mu     sync.Mutex
	gates  []*gate        // guarded by mu; one for each volume
	active []*Stall       // guarded by mu
	used   map[Place]bool // guarded by mu; true if a call has been blocked there
}

// A Stall blocks the calls at some places until Heal. As on a real disk, a process cannot exit during a blocked call.
type Stall struct {
	host    *Stalls
	matches func(Place) bool
	healed  chan struct{}
	blocked map[Place]bool // guarded by host.mu
}

// Begin blocks all calls whose place matches.
func (s *Stalls) Begin(matches func(Place) bool) *Stall {
	s.mu.Lock()
	defer s.mu.Unlock()
	stall := &Stall{s, matches, make(chan struct{}), map[Place]bool{}}
	s.active = append(s.active, stall)
	for _, g := range s.gates {
		g.evictMapped(matches)
	}
	return stall
}

// Heal ends all stalls.
func (s *Stalls) Heal() { s.heal(func(*Stall) bool { return true }) }

// Places returns the places of all calls so far, and whether a call has been blocked there.
func (s *Stalls) Places() map[Place]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.used)
}

// Heal lets the blocked calls continue.
func (s *Stall) Heal() { s.host.heal(func(other *Stall) bool { return other == s }) }

// String lists the places at which calls have been blocked.
func (s *Stall) String() string {
	s.host.mu.Lock()
	defer s.host.mu.Unlock()
	if len(s.blocked) == 0 {
		return "no call blocked"
	}
	var places []string
	for p := range s.blocked {
		places = append(places, p.String())
	}
	slices.Sort(places)
	return strings.Join(places, ", ")
}

func (s *Stalls) heal(ends func(*Stall) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active = slices.DeleteFunc(s.active, func(stall *Stall) bool {
		if ends(stall) {
			close(stall.healed)
		}
		return ends(stall)
	})
}

// pass returns once no stall matches p.
func (s *Stalls) pass(p Place) {
	for stall := s.find(p); stall != nil; stall = s.find(p) {
		<-stall.healed
	}
}

// find notes a call, and returns the stall that blocks it, or nil.
func (s *Stalls) find(p Place) *Stall {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.used == nil {
		s.used = map[Place]bool{}
	}
	i := slices.IndexFunc(s.active, func(stall *Stall) bool { return stall.matches(p) })
	if s.used[p] = s.used[p] || i >= 0; i < 0 {
		return nil
	}
	s.active[i].blocked[p] = true
	return s.active[i]
}
