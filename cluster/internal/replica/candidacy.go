package replica

import (
	"sync"

	"github.com/raftkv/raftkv/cluster/transport"
)

// Candidacy tracks the reasons why this node must not start an election.
type Candidacy struct {
	Trans *transport.Transport

	mu      sync.Mutex
	reasons [3]bool // guarded by mu; indexed by reason
}

// AbstainReason is a reason not to start an election.
type AbstainReason int

// Reasons to abstain.
const (
	LacksSpace AbstainReason = iota
	HasDiverged
	IsBehind // the node restarted from an older copy of its data
)

// Abstain sets or clears one reason.
func (s *Candidacy) Abstain(why AbstainReason, on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reasons[why] = on
	s.Trans.Abstain(s.reasons != [3]bool{})
}

// Abstains reports whether this node must not start an election.
func (s *Candidacy) Abstains() bool { return s.Active() != [3]bool{} }

// Active reports, for each reason, whether it is set.
func (s *Candidacy) Active() [3]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reasons
}
