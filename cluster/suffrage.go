package cluster

import (
	"sync"
)

// candidacy tracks the reasons why this node must not start an election.
type suffrage struct {
	*core

	mu  sync.Mutex
	why [3]bool // guarded by mu; indexed by reason
}

// abstainReason is a reason not to start an election.
type whyAbstain int

const (
	lacksSpace whyAbstain = iota
	hasDiverged
	isBehind // the node restarted from an older copy of its data
)

// abstain sets or clears one reason.
func (s *suffrage) abstain(why whyAbstain, on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.why[why] = on
	s.trans.Abstain(s.why != [3]bool{})
}

// abstains reports whether this node must not start an election.
func (s *suffrage) abstains() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.why != [3]bool{}
}
