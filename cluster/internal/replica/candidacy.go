package replica

import (
	"sync"

	"github.com/raftkv/raftkv/cluster/transport"
)

// Candidacy tracks the reasons why this node must not start an election.
type Candidacy struct {
	Trans *transport.Transport

	mu      sync.Mutex
	reasons [numAbstainReasons]bool // guarded by mu; indexed by reason
}

// AbstainReason is a reason not to start an election.
type AbstainReason int

// Reasons to abstain.
const (
	LacksSpace AbstainReason = iota
	HasDiverged
	IsBehind // the node restarted from an older copy of its data
	GaveWay  // the node recently could not commit as the leader
	numAbstainReasons
)

// Abstain sets or clears one reason.
func (c *Candidacy) Abstain(why AbstainReason, on bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reasons[why] = on
	c.Trans.Abstain(c.reasons != [numAbstainReasons]bool{})
}

// Abstains reports whether this node must not start an election.
func (c *Candidacy) Abstains() bool { return c.Active() != [numAbstainReasons]bool{} }

// Active reports, for each reason, whether it is set.
func (c *Candidacy) Active() [numAbstainReasons]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reasons
}
