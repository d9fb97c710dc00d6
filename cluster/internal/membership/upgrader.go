package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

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
	ChangeMu   task.Mutex
}

// Run raises the cluster version, on the leader, once every member's binary supports a newer
// version. On all nodes it records the current version in the data directory.
func (v *Upgrader) Run() {
	var c logadapter.Complaint
	var unsaved logadapter.OnceAMinute
	for v.Tasks.Ctx.Err() == nil {
		v.Tasks.Ticker.Await(v.Tasks.Ctx, versionCheckInterval)
		if err := v.Lifecycle.RequireVersion(v.Machine.Version()); err != nil && unsaved.Due() {
			v.Log.Warn("the cluster version cannot be saved in the data directory", "error", err)
		}
		if _, ok := v.Leadership.Serving(); !ok || v.Machine.Version() >= v.State.MaxVersion {
			c = logadapter.Complaint{}
			continue
		}
		ctx, cancel := context.WithTimeout(v.Tasks.Ctx, replica.AdminTimeout)
		to, behind, err := v.RaiseOnce(ctx)
		cancel()
		switch {
		case err != nil:
			v.Log.Warn("cluster version not raised", "error", err)
			task.Sleep(v.Tasks.Ctx, time.Second)
		case to != 0:
			v.Log.Info("cluster version raised", "version", to)
		case behind != "" && c.Due(behind, time.Now()):
			v.Log.Info("the cluster version rises once all members run a program that knows a newer one",
				"version", v.Machine.Version(), "known-here", v.State.MaxVersion, "missing", behind)
		}
	}
}

// RaiseOnce raises the cluster version to the highest that all members support, and returns it. If
// it cannot, to is 0 and behind lists the members that prevent it.
func (v *Upgrader) RaiseOnce(ctx context.Context) (to uint64, behind string, err error) {
	// Check without the lock first, so an unreachable member does not repeatedly block membership
	// changes.
	if to, behind = v.commonVersion(ctx); to == 0 {
		return 0, behind, nil
	}
	if err := v.ChangeMu.Lock(ctx); err != nil {
		return 0, "", err
	}
	defer v.ChangeMu.Unlock()
	if to, behind = v.commonVersion(ctx); to == 0 {
		return 0, behind, nil
	}
	if _, ok := v.Leadership.Serving(); !ok {
		return 0, "", nil
	}
	if behind = v.prepare(ctx, to); behind != "" {
		return 0, behind, nil
	}
	err = v.Proposer.ProposeSystem(ctx, system.ClusterVersion(to))
	var moved *api.NotLeaderError
	if errors.As(err, &moved) || errors.Is(err, api.ErrNoLeader) {
		return 0, "", nil // the next leader retries
	}
	if err != nil {
		return 0, "", err
	}
	return to, "", nil
}

// prepare asks every member to record the version in its data directory before it is committed. An
// older binary then refuses to start there, even if the entry was never applied. prepare returns
// the first member that failed, or "".
func (v *Upgrader) prepare(ctx context.Context, to uint64) (failed string) {
	if to < feature.RecordedVersion {
		return ""
	}
	for _, id := range v.allMembers() {
		var err error
		if id == v.State.ID {
			err = v.Lifecycle.RequireVersion(to)
		} else {
			err = rpc.Call(ctx, v.Trans, id, rpc.Request{Kind: rpc.KindPrepareVersion, Body: to})
		}
		if err != nil {
			return fmt.Sprintf("%s (%v)", id, err)
		}
	}
	return ""
}

// commonVersion returns the newest version that all members support, including learners and joining
// nodes. If the cluster is already at that version, to is 0 and behind lists the members that hold
// it back.
func (v *Upgrader) commonVersion(ctx context.Context) (to uint64, behind string) {
	ctx, cancel := context.WithTimeout(ctx, replica.RoundTimeout)
	defer cancel()
	var (
		ids   = v.allMembers()
		knows = make([]uint64, len(ids))
		heard = make([]bool, len(ids))
		wg    sync.WaitGroup
	)
	for i, id := range ids {
		wg.Go(func() {
			p, err := v.Peers.FetchProgress(ctx, id)
			knows[i], heard[i] = p.Knows, err == nil
		})
	}
	wg.Wait()
	have := v.Machine.Version()
	to = v.State.MaxVersion
	var names []string
	for i, id := range ids {
		to = min(to, knows[i])
		switch {
		case !heard[i]:
			names = append(names, id+" (no answer)")
		case knows[i] == 0:
			names = append(names, id+" (does not say)")
		case knows[i] <= have:
			names = append(names, fmt.Sprintf("%s (knows %d)", id, knows[i]))
		}
	}
	if to <= have {
		return 0, strings.Join(names, ", ")
	}
	return to, ""
}

// allMembers returns the IDs in the configuration, plus those of members that are still being added
// to it or removed from it.
func (v *Upgrader) allMembers() []string {
	var ids []string
	for _, s := range v.State.Servers() {
		ids = append(ids, string(s.ID))
	}
	for _, m := range v.Machine.Members() {
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
