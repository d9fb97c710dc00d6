package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

const versionCheckInterval = 250 * time.Millisecond

// Upgrader raises the cluster version.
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

	Auto bool // finalize upgrades without waiting for the operator
}

// Run raises the cluster version, on the leader, once every member's binary supports a newer
// version. On all nodes it records the current version in the data directory.
func (u *Upgrader) Run() {
	var c logadapter.Dedup
	unsaved := rate.Sometimes{Interval: time.Minute}
	for u.Tasks.Ctx.Err() == nil {
		u.Tasks.Ticker.Await(u.Tasks.Ctx, versionCheckInterval)
		if err := u.Lifecycle.RequireVersion(u.Machine.Version()); err != nil {
			unsaved.Do(func() {
				u.Log.Warn("cannot save the cluster version in the data directory", "error", err)
			})
		}
		if _, ok := u.Leadership.Serving(); !ok || u.Machine.Version() >= u.target() {
			c = logadapter.Dedup{}
			continue
		}
		ctx, cancel := context.WithTimeout(u.Tasks.Ctx, replica.AdminTimeout)
		to, blockers, err := u.RaiseOnce(ctx)
		cancel()
		switch {
		case err != nil:
			u.Log.Warn("cannot raise the cluster version", "error", err)
			task.Sleep(u.Tasks.Ctx, time.Second)
		case to != 0:
			u.Log.Info("cluster version raised", "version", to)
		case blockers != "" && c.Due(blockers, time.Now()):
			u.Log.Info("the cluster version will be raised once all members run a newer binary",
				"version", u.Machine.Version(), "known-here", u.State.MaxVersion, "missing", blockers)
		}
	}
}

// RaiseOnce raises the cluster version to the highest that all members support, and returns it. If
// the version cannot be raised, it returns 0 and a list of the members that prevent the upgrade.
func (u *Upgrader) RaiseOnce(ctx context.Context) (to uint64, blockers string, err error) {
	// Check without the lock first, so an unreachable member does not repeatedly block membership
	// changes.
	if to, blockers = u.commonVersion(ctx); to == 0 {
		return 0, blockers, nil
	}
	if err := u.ChangeMu.Lock(ctx); err != nil {
		return 0, "", err
	}
	defer u.ChangeMu.Unlock()
	if to, blockers = u.commonVersion(ctx); to == 0 {
		return 0, blockers, nil
	}
	if _, ok := u.Leadership.Serving(); !ok {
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
	return to, "", nil
}

// target returns the highest version that this node raises the cluster to by itself.
func (u *Upgrader) target() uint64 {
	if u.Auto {
		return u.State.MaxVersion
	}
	return min(u.State.MaxVersion, feature.LastAutomatic)
}

// prepare asks every member to record the new version in its data directory before the upgrade is
// committed. An older binary then refuses to open that directory, even if the upgrade entry was
// never applied. prepare returns the first member that failed, or "".
func (u *Upgrader) prepare(ctx context.Context, to uint64) (failed string) {
	if to < feature.RecordedVersion {
		return ""
	}
	for _, id := range u.allMembers() {
		var err error
		if id == u.State.ID {
			err = u.Lifecycle.RequireVersion(to)
		} else {
			err = rpc.Call(ctx, u.Trans, id, rpc.Request{Kind: rpc.KindPrepareVersion, Body: to})
		}
		if err != nil {
			return fmt.Sprintf("%s (%v)", id, err)
		}
	}
	return ""
}

// commonVersion returns the newest version that all members support, including learners and joining
// nodes. If the cluster is already at that version, it returns 0 and a list of the members that
// prevent an upgrade.
func (u *Upgrader) commonVersion(ctx context.Context) (to uint64, blockers string) {
	ctx, cancel := context.WithTimeout(ctx, replica.RoundTimeout)
	defer cancel()
	ids := u.allMembers()
	all, errs := u.Peers.FetchAll(ctx, ids)
	have := u.Machine.Version()
	to = u.target()
	var names []string
	for i, id := range ids {
		to = min(to, all[i].Knows)
		switch {
		case errs[i] != nil:
			names = append(names, id+" (no response)")
		case all[i].Knows == 0:
			names = append(names, id+" (version not reported)")
		case all[i].Knows <= have:
			names = append(names, fmt.Sprintf("%s (supports up to %d)", id, all[i].Knows))
		}
	}
	if to <= have {
		return 0, strings.Join(names, ", ")
	}
	return to, ""
}

// allMembers returns the IDs in the configuration, plus those of members that are still being added
// to it or removed from it.
func (u *Upgrader) allMembers() []string {
	var ids []string
	for _, s := range u.State.Servers() {
		ids = append(ids, string(s.ID))
	}
	for _, m := range u.Machine.Members() {
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
