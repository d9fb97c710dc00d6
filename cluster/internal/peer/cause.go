package peer

import (
	"fmt"

	"github.com/raftkv/raftkv/cluster/api"
)

// Explain adds the most likely cause to an api.ErrNoLeader or api.ErrUnknownOutcome that ends a wait. It returns other
// errors unchanged. It uses only cached state, so it never blocks.
func (p *Monitor) Explain(err error) error {
	if err != api.ErrNoLeader && err != api.ErrUnknownOutcome {
		return err
	}
	cause := p.cause()
	if err == api.ErrNoLeader && cause == api.ErrInstallFailed.Cause {
		return api.ErrInstallFailed
	}
	return &api.UnavailableError{Err: err, Cause: cause}
}

func (p *Monitor) cause() string {
	voters := p.State.Voters()
	reached, storing := p.countVoters(voters)
	now, known := p.State.LeaderTerm()
	switch quorum := len(voters)/2 + 1; {
	case p.Disk.Hung():
		return "the disk of this node does not respond"
	case known && reached >= quorum && p.Disk.InstallFailed():
		return api.ErrInstallFailed.Cause
	case p.State.Applied.Overtaken.Load():
		return "this node cannot apply log entries that other members have applied"
	case p.State.Loading.Load() || p.State.Reloading.Load():
		return "this node is loading its data"
	case len(voters) == 0:
		return "this node has not joined a cluster yet"
	case p.Divergence.IsDiverged():
		return "the state of this node has diverged"
	case reached < quorum:
		return fmt.Sprintf("this node reaches only %d of %d voters", reached, len(voters))
	case storing < quorum:
		return fmt.Sprintf("only %d of %d voters respond and have a disk that is neither full nor hung", storing, len(voters))
	case p.LeaderStalled():
		return "the leader cannot commit, because its entries do not reach a majority"
	case !known:
		return "an election is in progress, or this node is cut off from the leader"
	case now.Leader == p.State.ID:
		return "the leader is slow to commit or apply entries"
	}
	return "this node lags behind the leader, or gets no answer from it"
}

// countVoters returns how many of the voters respond, including this node, and how many of those report a working disk.
func (p *Monitor) countVoters(voters []string) (reached, storing int) {
	for _, id := range voters {
		short := p.Disk.Low()
		if id != p.State.ID {
			c, _ := p.Liveness.LastContact(id)
			if short = c.progress.Short; !p.Liveness.MayBeAlive(id) {
				continue
			}
		}
		if reached++; !short {
			storing++
		}
	}
	return reached, storing
}
