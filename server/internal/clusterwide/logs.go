package clusterwide

import (
	"cmp"
	"math"
	"slices"

	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/observe/slowlog"
)

// Each node numbers its log entries from 0. A log merged from several nodes uses each entry's time
// in Unix microseconds as its ID instead, because monitoring tools expect IDs to be stable and to
// increase.

var slowlogTopic = topic[int, []slowlog.Entry]{"slowlog.get", func(s *Service, n int) []slowlog.Entry {
	s.sh.AwaitUnblocked()
	list := s.sh.Slowlog.Latest()
	return list[:min(n, len(list))]
}}

// Slowlog returns up to n slow commands, newest first, and at most slowlog-max-len.
func (v View) Slowlog(n int) ([]slowlog.Entry, error) {
	g := slowlogTopic.gather(v, n)
	if len(g.answers) == 1 && len(g.absent) == 0 {
		return g.answers[0], g.err
	}
	list := slices.Concat(g.answers...)
	for i := range list {
		list[i].ID = list[i].Added
	}
	slices.SortStableFunc(list, func(a, b slowlog.Entry) int { return cmp.Compare(b.ID, a.ID) })
	return list[:min(n, len(list), int(v.sh.Slowlog.MaxLen.Load()))], g.err
}

var denialsTopic = topic[bool, []acl.Entry]{"acl.log", func(s *Service, _ bool) []acl.Entry {
	return s.sh.Users.Log.Latest(math.MaxInt)
}}

// Denials returns up to n entries of ACL LOG, newest first. Merging the logs of several nodes does not
// make the result longer than one node's log can be.
func (v View) Denials(n int) ([]acl.Entry, error) {
	g := denialsTopic.gather(v, true)
	list, limit := g.answers[0], v.sh.Users.Log.Max()
	for _, log := range g.answers {
		limit = max(limit, len(log))
	}
	if len(g.answers) > 1 || len(g.absent) > 0 {
		list = acl.MergeLogs(g.answers)
		for i := range list {
			list[i].ID = list[i].Created.UnixMicro()
		}
	}
	return list[:min(max(n, 0), len(list), limit)], g.err
}

// A Record is something that Reset can clear. The values are part of the wire format.
type Record int

// The records that a node keeps.
const (
	SlowCommands Record = iota + 1 // SLOWLOG RESET
	ACLDenials                     // ACL LOG RESET
	Statistics                     // CONFIG RESETSTAT
)

var resetTopic = topic[Record, bool]{"reset", func(s *Service, r Record) bool {
	switch r {
	case SlowCommands:
		s.sh.Slowlog.Reset()
	case ACLDenials:
		s.sh.Users.Log.Reset()
	case Statistics:
		s.resetActivity()
	}
	return true
}}

// Reset clears a record.
func (v View) Reset(r Record) error {
	g := resetTopic.gather(v, r)
	return g.failure()
}
