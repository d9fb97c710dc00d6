package cluster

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
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

const versionCheckInterval = 250 * time.Millisecond

// upgrader raises the cluster version.
type upgrader struct {
	state   *core
	tasks   *taskGroup
	log     *slog.Logger
	machine *fsm.Machine
	trans   *transport.Transport

	leadership *tracker
	lifecycle  *lifecycle
	peers      *peers
	proposer   *proposer
	changeMu   ctxMutex
}

// run raises the cluster version, on the leader, once every member's binary supports a newer
// version. On all nodes it records the current version in the data directory.
func (v *upgrader) run() {
	var c logadapter.Complaint
	var unsaved logadapter.OnceAMinute
	for v.tasks.ctx.Err() == nil {
		v.tasks.ticker.Await(v.tasks.ctx, versionCheckInterval)
		if err := v.lifecycle.requireVersion(v.machine.Version()); err != nil && unsaved.Due() {
			v.log.Warn("the cluster version cannot be saved in the data directory", "error", err)
		}
		if _, ok := v.leadership.serving(); !ok || v.machine.Version() >= v.state.maxVersion {
			c = logadapter.Complaint{}
			continue
		}
		ctx, cancel := context.WithTimeout(v.tasks.ctx, adminTimeout)
		to, behind, err := v.raiseOnce(ctx)
		cancel()
		switch {
		case err != nil:
			v.log.Warn("cluster version not raised", "error", err)
			sleep(v.tasks.ctx, time.Second)
		case to != 0:
			v.log.Info("cluster version raised", "version", to)
		case behind != "" && c.Due(behind, time.Now()):
			v.log.Info("the cluster version rises once all members run a program that knows a newer one",
				"version", v.machine.Version(), "known-here", v.state.maxVersion, "missing", behind)
		}
	}
}

// raiseOnce raises the cluster version to the highest that all members support, and returns it. If
// it cannot, to is 0 and behind lists the members that prevent it.
func (v *upgrader) raiseOnce(ctx context.Context) (to uint64, behind string, err error) {
	// Check without the lock first, so an unreachable member does not repeatedly block membership
	// changes.
	if to, behind = v.commonVersion(ctx); to == 0 {
		return 0, behind, nil
	}
	if err := v.changeMu.lock(ctx); err != nil {
		return 0, "", err
	}
	defer v.changeMu.unlock()
	if to, behind = v.commonVersion(ctx); to == 0 {
		return 0, behind, nil
	}
	if _, ok := v.leadership.serving(); !ok {
		return 0, "", nil
	}
	if behind = v.prepare(ctx, to); behind != "" {
		return 0, behind, nil
	}
	err = v.proposer.proposeSystem(ctx, system.ClusterVersion(to))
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
func (v *upgrader) prepare(ctx context.Context, to uint64) (failed string) {
	if to < feature.RecordedVersion {
		return ""
	}
	for _, id := range v.allMembers() {
		var err error
		if id == v.state.id {
			err = v.lifecycle.requireVersion(to)
		} else {
			err = call(ctx, v.trans, id, request{kind: kindPrepareVersion, body: to})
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
func (v *upgrader) commonVersion(ctx context.Context) (to uint64, behind string) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	var (
		ids   = v.allMembers()
		knows = make([]uint64, len(ids))
		heard = make([]bool, len(ids))
		wg    sync.WaitGroup
	)
	for i, id := range ids {
		wg.Go(func() {
			p, err := v.peers.fetchProgress(ctx, id)
			knows[i], heard[i] = p.Knows, err == nil
		})
	}
	wg.Wait()
	have := v.machine.Version()
	to = v.state.maxVersion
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
func (v *upgrader) allMembers() []string {
	var ids []string
	for _, s := range v.state.servers() {
		ids = append(ids, string(s.ID))
	}
	for _, m := range v.machine.Members() {
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
