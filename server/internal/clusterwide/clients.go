package clusterwide

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/raftkv/raftkv/server/internal/clients"
	"github.com/raftkv/raftkv/server/session"
)

// A Listing is one client in CLIENT LIST.
type Listing struct {
	ID   int64
	Age  time.Duration
	Line string
}

var listTopic = topic[clients.Filter, []Listing]{"clients.list", func(s *Service, f clients.Filter) (list []Listing) {
	now := s.sh.Now()
	for _, c := range s.matching(&f) {
		list = append(list, Listing{c.ID(), c.Age(now), c.Describe()})
	}
	return list
}}

// Clients returns the clients that match f: in the order of f.IDs if it is set, and otherwise the
// oldest first.
func (v View) Clients(f *clients.Filter) ([]Listing, error) {
	g := listTopic.gather(v, *f)
	list := slices.Concat(g.answers...)
	if len(f.IDs) == 0 {
		slices.SortStableFunc(list, func(a, b Listing) int { return cmp.Compare(b.Age, a.Age) })
		return list, g.err
	}
	byID := make(map[int64]Listing, len(list))
	for _, c := range list {
		byID[c.ID] = c
	}
	list = nil
	for _, id := range f.IDs {
		if c, ok := byID[id]; ok {
			list = append(list, c)
		}
	}
	return list, g.err
}

// matching returns this node's clients that match f, sorted by ID.
func (s *Service) matching(f *clients.Filter) []*session.Session {
	matches := f.Matcher()
	var candidates []*session.Session
	if len(f.IDs) == 0 {
		candidates = s.sh.Clients.All()
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(f.IDs))) {
		if c, ok := s.sh.Clients.Get(id); ok {
			candidates = append(candidates, c)
		}
	}
	return slices.DeleteFunc(candidates, func(c *session.Session) bool { return !matches(c.Attributes()) })
}

var killTopic = topic[clients.Filter, int]{"clients.kill", func(s *Service, f clients.Filter) int {
	list := s.matching(&f)
	for _, c := range list {
		c.Kill()
		c.Unlist() // its goroutine may still be busy when the next report is made
	}
	s.sh.PubSub.Sync(s.sh.Aborted) // a PUBLISH after the reply must not count them
	ctx, cancel := context.WithTimeout(s.sh.Aborted, queryTimeout)
	defer cancel()
	for _, c := range list {
		c.AwaitSettled(ctx) // an element pushed after the reply must not be popped for them
	}
	return len(list)
}}

// Kill closes the connections that match f and returns their number.
func (v View) Kill(f *clients.Filter) (n int, err error) {
	g := killTopic.gather(v, *f)
	for _, killed := range g.answers {
		n += killed
	}
	return n, g.failure()
}

type unblockRequest struct {
	ID        int64
	WithError bool
}

type unblockResult struct{ Found, Unblocked bool }

var unblockTopic = topic[unblockRequest, unblockResult]{"clients.unblock", func(s *Service, r unblockRequest) unblockResult {
	c, ok := s.sh.Clients.Get(r.ID)
	return unblockResult{ok, ok && c.Unblock(r.WithError)}
}}

// Unblock implements CLIENT UNBLOCK and reports whether the client was blocked.
func (v View) Unblock(id int64, withError bool) (bool, error) {
	if _, local := v.sh.Clients.Get(id); local {
		v.all = false
	}
	g := unblockTopic.gather(v, unblockRequest{id, withError})
	for _, a := range g.answers {
		if a.Found {
			return a.Unblocked, nil
		}
	}
	return false, g.failure()
}

type pauseRequest struct {
	End      bool
	Duration time.Duration
	All      bool
}

var pauseTopic = topic[pauseRequest, bool]{"clients.pause", func(s *Service, r pauseRequest) bool {
	if r.End {
		s.sh.Pause.End()
	} else {
		s.sh.Pause.Begin(r.Duration, r.All)
	}
	return true
}}

// Pause suspends writes, or all commands, for d.
func (v View) Pause(d time.Duration, all bool) error {
	g := pauseTopic.gather(v, pauseRequest{Duration: d, All: all})
	return g.failure()
}

// Unpause undoes Pause.
func (v View) Unpause() error {
	g := pauseTopic.gather(v, pauseRequest{End: true})
	return g.failure()
}
