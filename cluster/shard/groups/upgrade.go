package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
)

// raiseTimeout is how long Upgrade waits for the groups to reach the new version before it reports the
// upgrade as unfinished.
const raiseTimeout = 5 * callTimeout

// maxRaisePause is the longest pause between two attempts to raise a group's version.
const maxRaisePause = 8 * pollInterval

// Upgrader raises the cluster version of this node's own group. Its methods are called on the leader.
type Upgrader interface {
	// Support asks all members which versions they support.
	Support(context.Context) api.VersionSupport
	// Begin durably commits the group to reaching a version.
	Begin(version uint64) error
	// Allow lets the group upgrade to a version in the background. It does not block.
	Allow(version uint64)
	// Raise is like Allow, but makes an attempt now. It returns nil if the group has the version.
	Raise(ctx context.Context, version uint64) error
}

// Upgrade implements api.Groups.
func (c *Coordinator) Upgrade(ctx context.Context, dryRun bool) (u api.Upgrade, err error) {
	if s := cmp.Or(c.Machine.ShardsOrWaiting(c.Name), c.state()); s.Status != shard.Active {
		return u, api.Refusef("group %s is %s: it is upgraded to the cluster's version when it is added", s.Self, s.Status)
	}
	ctx, cancel := context.WithTimeout(ctx, c.LeaderWait+2*callTimeout+raiseTimeout)
	defer cancel()
	if u, err = topicUpgrade.Call(ctx, c.Call, shard.Home, dryRun); isRefusal(err, errOlderBinary(shard.Home)) {
		return u, api.Refusef("the leader runs an older binary: start all nodes with the new binary first; raftkv status shows their versions")
	}
	return u, err
}

// handleUpgrade runs on the home group's leader. It holds mu, so no group is added between the check and
// the upgrade.
func (a *admin) handleUpgrade(ctx context.Context, _ header, dryRun bool) (u api.Upgrade, err error) {
	if err := a.mu.Lock(ctx); err != nil {
		return u, err
	}
	defer a.mu.Unlock()
	if err := a.Replica.Barrier(ctx); err != nil {
		return u, err
	}
	s := a.state()
	if s.Status != shard.Active { // its directory may lack groups
		return u, fmt.Errorf("group %s is %s", s.Self, s.Status)
	}
	if u, err = a.planUpgrade(ctx, s); err != nil || dryRun || u.From == u.To {
		return u, err
	}
	if err := a.Upgrader.Begin(u.To); err != nil {
		return u, err
	}
	a.Log.Info("finalizing the upgrade", "from", u.From, "to", u.To)
	ctx, cancel := context.WithTimeout(ctx, raiseTimeout)
	defer cancel()
	u.Unfinished = eachGroup(s.Groups, func(i int) error { return a.raiseGroup(ctx, s.Groups[i].Name, u.To) })
	return u, nil
}

// planUpgrade finds the newest version that any node supports. It fails unless all nodes do.
func (a *admin) planUpgrade(ctx context.Context, s *shard.State) (api.Upgrade, error) {
	support := make([]api.VersionSupport, len(s.Groups))
	if failures := eachGroup(s.Groups, func(i int) (err error) {
		support[i], err = topicSupport.Call(ctx, a.callWithTimeout, s.Groups[i].Name, struct{}{})
		return err
	}); failures != "" {
		return api.Upgrade{}, errors.New("cannot check all nodes: " + failures)
	}
	u := api.Upgrade{From: math.MaxUint64}
	for _, g := range support {
		_, newest := g.Range()
		u.From, u.To = min(u.From, g.Version), max(u.To, g.Version, newest)
	}
	var blockers []string
	for i, g := range support {
		if names := g.Blockers(u.To); names != "" && s.Sharded() {
			blockers = append(blockers, names+" in group "+s.Groups[i].Name)
		} else if names != "" {
			blockers = append(blockers, names)
		}
	}
	if len(blockers) > 0 {
		return u, fmt.Errorf("cluster version %d needs all nodes to run the new binary: upgrade, start or remove %s", u.To, strings.Join(blockers, "; "))
	}
	return u, nil
}

// raiseGroup retries until a group has the version or ctx is done. It backs off, because an attempt may pass the
// cluster secret to every node again.
func (a *admin) raiseGroup(ctx context.Context, name string, version uint64) (failure error) {
	for pause := pollInterval; ctx.Err() == nil; pause = min(2*pause, maxRaisePause) {
		_, err := topicRaise.Call(ctx, a.callOnce, name, version)
		if err == nil {
			return nil
		}
		if ctx.Err() == nil {
			failure = err
		}
		sleep.For(ctx, pause)
	}
	return cmp.Or(failure, ctx.Err())
}

// eachGroup calls do concurrently with each index of groups, and returns the errors as one line.
func eachGroup(groups []shard.Group, do func(i int) error) string {
	failures := make([]string, len(groups))
	var wg sync.WaitGroup
	for i := range groups {
		wg.Go(func() {
			if err := do(i); err != nil {
				failures[i] = err.Error()
			}
		})
	}
	wg.Wait()
	return strings.Join(slices.DeleteFunc(failures, func(f string) bool { return f == "" }), "; ")
}

func (a *admin) handleSupport(ctx context.Context, _ header, _ struct{}) (api.VersionSupport, error) {
	if err := a.Replica.Barrier(ctx); err != nil {
		return api.VersionSupport{}, err
	}
	return a.Upgrader.Support(ctx), nil
}

// handleRaise answers only groups in the directory. A waiting group has no directory yet, so it answers any
// caller.
func (a *admin) handleRaise(ctx context.Context, h header, version uint64) (none struct{}, err error) {
	s := a.state()
	if s.Status != shard.Waiting && !s.Has(h.From, h.FromID) {
		return none, errUnknownGroup(s, h)
	}
	if err = a.Upgrader.Raise(ctx, version); err != nil && a.Machine.Shards() != nil {
		err = fmt.Errorf("group %s: %w", s.Self, err)
	}
	return none, err
}

// raiseNewGroup gives a waiting group the cluster's version, before it receives any state.
func (a *admin) raiseNewGroup(ctx context.Context, c api.GroupChange, r *report) error {
	version := a.Machine.Version()
	if r.Status != shard.Waiting || r.Version >= version {
		return nil
	}
	if _, err := topicRaise.Call(ctx, a.at(c.Raft), c.Name, version); err != nil {
		return fmt.Errorf("a new group needs cluster version %d: %w", version, err)
	}
	return nil
}

// checkNotAhead keeps a waiting group from joining a cluster with a lower version. That cluster would
// upgrade to match, and could no longer be downgraded. The waiting group does the check, because the home
// group's leader may run an older binary.
func (l *local) checkNotAhead(h header) error {
	s, own, cluster := l.state(), l.Machine.Version(), max(h.Version, feature.Sharding)
	if s.Status != shard.Waiting || own <= cluster {
		return nil
	}
	return fmt.Errorf("group %s is at cluster version %d, and the cluster is at %d: start the group's nodes with --group %[1]s and empty data directories, and without encryption, or run raftkv upgrade first", s.Self, own, cluster)
}
