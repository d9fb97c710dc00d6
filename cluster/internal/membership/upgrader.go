package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

const versionCheckInterval = 250 * time.Millisecond

// Upgrader raises the cluster version of one group. Package groups coordinates it with the others.
type Upgrader struct {
	State   *replica.State
	Tasks   *task.Group
	Log     *slog.Logger
	Machine *fsm.Machine
	Trans   *transport.Transport

	Leadership Leadership
	Lifecycle  *Lifecycle
	Peers      Peers
	Proposer   Proposer
	ChangeMu   task.Mutex // serializes membership changes, transfers and upgrades

	// CreateSecret is groups.Coordinator.CreateSecret.
	CreateSecret func(context.Context) error

	Auto bool // finalize upgrades without waiting for the operator

	allowed atomic.Uint64 // see Allow
}

// Run raises the cluster version, on the leader, as far as the target and every member's binary
// allow. On all nodes it records the current version in the data directory.
func (u *Upgrader) Run() {
	var c logadapter.Dedup
	unsaved := rate.Sometimes{Interval: time.Minute}
	for u.Tasks.Ctx.Err() == nil {
		u.Tasks.Ticker.Await(u.Tasks.Ctx, versionCheckInterval)
		if err := cmp.Or(u.Lifecycle.RequireVersion(u.Machine.Version()), u.Lifecycle.releaseProvisional()); err != nil {
			unsaved.Do(func() {
				u.Log.Warn("cannot save the cluster version in the data directory", "error", err)
			})
		}
		u.remindLeader()
		if _, ok := u.Leadership.Serving(); !ok || u.Machine.Version() >= u.target() {
			c = logadapter.Dedup{}
			continue
		}
		ctx, cancel := context.WithTimeout(u.Tasks.Ctx, replica.AdminTimeout)
		_, blockers, err := u.RaiseOnce(ctx)
		cancel()
		switch {
		case err != nil:
			u.Log.Warn("cannot raise the cluster version", "error", err)
			sleep.For(u.Tasks.Ctx, time.Second)
		case blockers != "" && c.Due(blockers, time.Now()):
			u.Log.Info("the cluster version will be raised once all members run a newer binary",
				"version", u.Machine.Version(), "known-here", u.State.MaxVersion, "missing", blockers)
		}
	}
}

// Support asks all members which versions they support.
func (u *Upgrader) Support(ctx context.Context) api.VersionSupport {
	ctx, cancel := context.WithTimeout(ctx, replica.RoundTimeout)
	defer cancel()
	ids := allMembers(u.State)
	all, errs := u.Peers.FetchAll(ctx, ids)
	s := api.VersionSupport{Version: u.State.Version()}
	for i, id := range ids {
		s.Members = append(s.Members, api.MemberSupport{ID: id, Knows: all[i].Knows, Silent: errs[i] != nil && all[i].Knows == 0})
	}
	return s
}

// Begin records the decision to finalize in the data directory. The same write locks out older
// binaries, so no crash can leave a node locked out of an upgrade that does not resume.
func (u *Upgrader) Begin(version uint64) error { return u.Lifecycle.RequireVersion(version) }

// Allow raises the target to a version that another group has decided on, until the process exits.
func (u *Upgrader) Allow(version uint64) {
	for old := u.allowed.Load(); old < version && !u.allowed.CompareAndSwap(old, version); {
		old = u.allowed.Load()
	}
}

// Raise is like Allow, but makes an attempt now. It returns nil if the cluster has the version.
func (u *Upgrader) Raise(ctx context.Context, version uint64) error {
	if err := u.State.CheckVersion(version); err != nil {
		return err
	}
	u.Allow(version)
	switch _, blockers, err := u.RaiseOnce(ctx); {
	case u.Machine.Version() >= version:
		return nil
	case err != nil:
		return err
	case blockers != "":
		return api.Refusef("waiting for %s", blockers)
	}
	return api.ErrNoLeader
}

// RaiseOnce raises the cluster version as far toward the target as all members support, and returns
// it. If the version cannot be raised, it returns 0 and a list of the members that prevent the upgrade.
func (u *Upgrader) RaiseOnce(ctx context.Context) (to uint64, blockers string, err error) {
	// Check without the lock first, so an unreachable member does not repeatedly block membership
	// changes.
	if to, blockers = u.commonVersion(ctx); to == 0 {
		return 0, blockers, nil
	}
	needsSecret := func() bool { return to >= feature.ClusterSecret && u.Machine.Version() < feature.ClusterSecret }
	hasSecret := needsSecret()
	if hasSecret {
		if err := u.CreateSecret(ctx); err != nil { // it takes ChangeMu
			return 0, fmt.Sprintf("the cluster secret (%v)", err), nil
		}
	}
	if err := u.ChangeMu.Lock(ctx); err != nil {
		return 0, "", err
	}
	defer u.ChangeMu.Unlock()
	if to, blockers = u.commonVersion(ctx); to == 0 {
		return 0, blockers, nil
	}
	if _, ok := u.Leadership.Serving(); !ok || needsSecret() && !hasSecret {
		return 0, "", nil
	}
	if blockers = u.prepare(ctx, to); blockers != "" {
		return 0, blockers, nil
	}
	err = u.Proposer.ProposeSystem(ctx, system.ClusterVersion(to))
	var moved *api.NotLeaderError
	if errors.As(err, &moved) || errors.Is(err, api.ErrNoLeader) {
		return 0, "", nil // the next leader retries
	}
	if err != nil {
		return 0, "", err
	}
	u.Log.Info("cluster version raised", "version", to)
	return to, "", nil
}

// target returns the highest version that this node may raise the cluster to.
func (u *Upgrader) target() uint64 {
	// A waiting group must not get ahead of the cluster that it will join.
	if s := u.Machine.Shards(); u.Auto && (s == nil || s.Status != shard.Waiting) {
		return u.State.MaxVersion
	}
	return min(u.State.MaxVersion, max(feature.LastAutomatic, u.State.Identity().ClusterVersion, u.allowed.Load()))
}

// remindLeader passes on a decision to finalize that this node has recorded, because the leader that
// made it may have failed before its successor recorded it too.
func (u *Upgrader) remindLeader() {
	decided := u.State.Identity().ClusterVersion
	if decided <= max(u.State.Version(), feature.LastAutomatic) || !u.State.InConfig(u.State.ID) {
		return
	}
	if leader, self, ok := u.Leadership.Leader(); ok && !self {
		ctx, cancel := context.WithTimeout(u.Tasks.Ctx, replica.RoundTimeout)
		defer cancel()
		_, _ = TopicPrepareVersion.Call(ctx, rpc.ByID(u.Trans), leader.ID, decided) // Run retries
	}
}

// prepare asks every member to record the new version in its data directory before the upgrade is
// committed. An older binary then refuses to open that directory, even if the upgrade entry was
// never applied. prepare returns the first member that failed, or "".
func (u *Upgrader) prepare(ctx context.Context, to uint64) (failed string) {
	if to < feature.RecordedVersion {
		return ""
	}
	for _, id := range allMembers(u.State) {
		var err error
		if id == u.State.ID {
			err = u.Lifecycle.RequireVersion(to)
		} else {
			_, err = TopicPrepareVersion.Call(ctx, rpc.ByID(u.Trans), id, to)
		}
		if err != nil {
			return fmt.Sprintf("%s (%v)", id, err)
		}
	}
	return ""
}

// commonVersion returns the newest version up to the target that all members support. If the cluster
// is already at that version, it returns 0 and a list of the members that prevent an upgrade.
func (u *Upgrader) commonVersion(ctx context.Context) (to uint64, blockers string) {
	s := u.Support(ctx)
	common, _ := s.Range()
	if to = min(common, u.target()); to <= s.Version {
		return 0, s.Blockers(s.Version + 1)
	}
	return to, ""
}

// allMembers returns the IDs in the configuration, plus those of members that are still being added
// to it or removed from it.
func allMembers(state *replica.State) []string {
	var ids []string
	for _, s := range state.Servers() {
		ids = append(ids, string(s.ID))
	}
	for _, m := range state.Machine.Members() {
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
