package cluster

import (
	"sync"

	"github.com/raftkv/raftkv/cluster/transport"
)

// candidacy tracks the reasons why this node must not start an election.
type candidacy struct {
	trans *transport.Transport

	mu      sync.Mutex
	reasons [3]bool // guarded by mu; indexed by reason
}

// abstainReason is a reason not to start an election.
type abstainReason int

// Reasons to abstain.
const (
	lacksSpace abstainReason = iota
	hasDiverged
	isBehind // the node restarted from an older copy of its data
)

// abstain sets or clears one reason.
func (s *candidacy) abstain(why abstainReason, on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reasons[why] = on
	s.trans.Abstain(s.reasons != [3]bool{})
}

// abstains reports whether this node must not start an election.
func (s *candidacy) abstains() bool { return s.active() != [3]bool{} }

// active reports, for each reason, whether it is set.
func (s *candidacy) active() [3]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reasons
}
