package membership

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/quorum"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

// QuorumGuard checks that a quorum remains before a voter is added, removed or stopped. It polls
// the voters directly, so it works on any member.
type QuorumGuard struct {
	State *replica.State

	Lifecycle  *Lifecycle
	Leadership Leadership
	Peers      Peers
}

const (
	// surveyTimeout is how long voters get to catch up or to notice that a member is back.
	surveyTimeout  = time.Second
	surveyInterval = 50 * time.Millisecond
)

const diskProblem = "has a full or stalled disk"

// allowRemoval returns a refusal if the voters other than id have no quorum.
func (g *QuorumGuard) allowRemoval(ctx context.Context, id string) error {
	voters := g.State.Voters()
	at := slices.Index(voters, id)
	if at < 0 || len(voters) == 1 { // the caller rejects removal of the last voter, even with FORCE
		return nil
	}
	if err := g.check(ctx, slices.Delete(voters, at, at+1), ""); err != nil {
		return api.Refusef("removing %s would leave no quorum: %v; check the id, or use FORCE to remove it anyway", id, err)
	}
	return nil
}

// allowDemotion is like allowRemoval for a voter that becomes a learner.
func (g *QuorumGuard) allowDemotion(ctx context.Context, id string) error {
	if err := g.check(ctx, slices.DeleteFunc(g.State.Voters(), func(voter string) bool { return voter == id }), ""); err != nil {
		return api.Refusef("demoting %s would leave no quorum: %v", id, err)
	}
	return nil
}

// allowPromotion returns a refusal if there would be no reachable quorum after promoting the given
// learner, or if the data is too large for it.
func (g *QuorumGuard) allowPromotion(ctx context.Context, id string) error {
	if err := g.check(ctx, append(g.State.Voters(), id), ""); err != nil {
		return api.Refusef("making %s a voter would leave no quorum: %v; it stays a learner until that changes, unless you use FORCE", id, err)
	}
	return g.Peers.CheckHolds(id)
}

// SafeToStop returns nil if the cluster keeps its quorum without this node. The refusal is final if
// waiting cannot help.
func (g *QuorumGuard) SafeToStop(ctx context.Context) error {
	self, voters := g.State.ID, g.State.Voters()
	switch {
	case g.State.Loading.Load():
		return api.Refusef("%s is still loading its data", self)
	case g.Lifecycle.Standalone():
		voters = []string{self}
	case g.State.Identity().State == datadir.Left, !slices.Contains(voters, self):
		return nil
	}
	if need := quorum.Size(len(voters)); need == len(voters) {
		return api.RefuseFinalf("a quorum needs %d of %d voters; only three or more voters tolerate a stop", need, len(voters))
	}
	err := g.check(ctx, voters, self)
	if err == nil {
		return nil
	}
	if _, _, led := g.Leadership.Leader(); !led {
		if down := quorum.Check(g.survey(ctx, voters, "", new(uint64))); down != nil {
			return api.RefuseFinalf("the cluster has no quorum even with this node: %v", down)
		}
	}
	return &api.RefusedError{Reason: err.Error()}
}

// check returns nil if the given voters have a quorum. If stopped is not empty, the voter with that
// ID is treated as down.
func (g *QuorumGuard) check(ctx context.Context, voters []string, stopped string) error {
	var commit uint64
	err := quorum.Check(g.survey(ctx, voters, stopped, &commit))
	for end := time.Now().Add(surveyTimeout); err != nil && ctx.Err() == nil && time.Now().Before(end); {
		sleep.For(ctx, surveyInterval)
		err = quorum.Check(g.survey(ctx, voters, stopped, &commit))
	}
	return err
}

// survey polls the voters. A voter counts as available once its commit index has reached *commit.
// If *commit is 0, survey sets it to the highest known commit index. Retries reuse that value,
// because under load a voter would never catch up with a moving target.
func (g *QuorumGuard) survey(ctx context.Context, ids []string, stopped string, commit *uint64) []quorum.Voter {
	ctx, cancel := context.WithTimeout(ctx, peer.PollTimeout)
	defer cancel()
	answers, errs := g.Peers.FetchAll(ctx, ids)
	if *commit == 0 {
		for _, p := range append(answers, g.Peers.Progress()) {
			*commit = max(*commit, p.Commit)
		}
	}
	// A full voter soon stores nothing, so it cannot stand in for a healthy voter that stops. It still
	// counts for the restarts and membership changes that repair full disks.
	// Likewise, a voter that cannot answer searches yet does not stand in for a voter that can.
	own := g.Peers.Progress()
	needsSpace, needsIndexes := stopped != "" && !own.Short, stopped != "" && !own.Rebuilding
	voters := make([]quorum.Voter, len(ids))
	for i, id := range ids {
		voters[i] = describeVoter(id, answers[i], errs[i], *commit)
		if needsIndexes && answers[i].Rebuilding && voters[i].Unavailable == "" {
			voters[i].Unavailable = "is still replaying its log or rebuilding its search indexes"
		}
		if needsSpace && answers[i].Short {
			voters[i].Unavailable = diskProblem
		}
		if id == stopped {
			voters[i].Unavailable = "would be stopped"
		}
	}
	return voters
}

// describeVoter converts a voter's response into a quorum.Voter. The reasons that it fills in
// contain no addresses, because unauthenticated clients can see them.
func describeVoter(id string, p peer.Progress, err error, commit uint64) quorum.Voter {
	v := quorum.Voter{ID: id, Unreachable: slices.Collect(maps.Keys(p.Unreachable))}
	var old *peer.OldBinaryError
	switch {
	case errors.As(err, &old):
		v.Unavailable = "runs a binary that is too old"
	case err != nil:
		v.Unavailable = "does not answer"
	case p.Ending:
		v.Unavailable = "is shutting down"
	case p.Waits, p.Role.HasLeft():
		v.Unavailable = "cannot vote"
	case p.Commit < commit:
		v.Unavailable = "has not caught up"
	case p.Diverged:
		v.CannotLead = "has diverged"
	case p.Busy:
		v.CannotLead = "is busy applying the log"
	case p.Short:
		v.CannotLead = diskProblem
	}
	return v
}
