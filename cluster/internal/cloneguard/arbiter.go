package cloneguard

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	rivalTimeout = time.Second      // timeout for probing a rival process
	syncInterval = 10 * time.Second // interval between syncs of the starts file
	// maxOwnInstances is how many of its own instance IDs a node remembers.
	maxOwnInstances = 128
)

// arbiter tracks the current instance and log position of every other member, and decides on claims
// by new processes.
type arbiter struct {
	*shared

	file *datadir.StartsFile

	// sem serializes decisions on new instances and guards reserved. It is a channel because its
	// holder waits for peers, and blocking on a mutex would stop the clock of testing/synctest.
	sem      chan struct{}
	reserved map[string]Process // the last claimant that was not refused, by node ID
	wg       sync.WaitGroup     // onNewInstance goroutines

	mu    sync.Mutex
	state datadir.Starts // guarded by mu
	dirty bool           // guarded by mu; state is newer than the file

	others atomic.Pointer[map[string]datadir.Start] // state.Others, for lock-free reads
}

func newArbiter(sh *shared) *arbiter {
	a := &arbiter{shared: sh, sem: make(chan struct{}, 1), reserved: map[string]Process{}}
	var err error
	if a.file, a.state, err = a.Dir.OpenStarts(); err != nil {
		a.Log.Warn("cannot open the starts file used to detect cloned members", "error", err)
	}
	a.publishLocked()
	return a
}

func (a *arbiter) handleCalls() {
	rpc.HandleFrom(a.trans, topicClaim, false, func(ctx context.Context, from transport.Peer, c claim) (verdict, error) {
		if a.Node.Identity().State == datadir.Left || !a.ownsDir(from.ID, c.Dir) {
			return verdict{}, fmt.Errorf("%s is not a known member", from.ID)
		}
		return a.judge(ctx, from.ID, c), nil
	})
	rpc.Handle(a.trans, topicWho, true, func(context.Context, api.Empty) (Process, error) { return a.self(), nil })
}

// self describes this process.
func (a *arbiter) self() Process {
	t, id := a.trans, a.Node.Identity()
	return Process{Instance: t.Instance(), Dir: id.DirName(), Addr: t.Addr(), Admitted: t.Admitted(), Left: id.State == datadir.Left}
}

// judge decides on a process's claim to be member id. Claims by new instances are serialized, so
// the second of two concurrent claimants finds the first.
func (a *arbiter) judge(ctx context.Context, id string, c claim) (v verdict) {
	v.Foreign = a.trans.Isolated() || c.History != nil && a.History.IsForeign(c.History)
	if r := a.Node.Raft(); r != nil && !v.Foreign {
		v.Commit = min(a.Node.CommitIndex(), r.LastIndex())
	}
	if c.NeedsLeader {
		v.LeaderCommit = a.Node.Committed(ctx)
	}
	if c.NeedsLeader || c.CatchUpTo > 0 {
		v.Status = a.status()
	}
	if a.refresh(id, c) {
		v.Persisted = true
		return v
	}
	a.sem <- struct{}{}
	defer func() { <-a.sem }()
	if a.reserved[id].Instance != c.Instance {
		if v.Rival = a.rivalOf(id, c.Instance); v.Rival != nil {
			return v
		}
		if v.Behind = c.CatchUpTo == 0 && !v.Foreign && a.lostData(id, c); v.Behind {
			v.Starts = (*a.others.Load())[id].Starts
			return v
		}
		a.reserved[id] = c.Process
	}
	if v.Persisted = c.Persist; v.Persisted {
		a.accept(id, c)
	}
	return v
}

// ownsDir reports whether dir belongs to node id: either it is the known directory, or it belongs
// to a later incarnation that was admitted while this node was down.
func (a *arbiter) ownsDir(id, dir string) bool {
	m, ok := a.Node.Member(id)
	known := m.Dir
	if !ok {
		gone, _ := a.Machine.Departure(id)
		known = gone.Dir
	}
	later := system.Incarnation(dir) > system.Incarnation(known)
	return (known == "" || known == dir || later) && !a.replaced(id, dir)
}

func (a *arbiter) isCurrent(id, dir string, instance uint64) bool {
	k, ok := (*a.others.Load())[id]
	return !ok || k.Dir != dir || k.Word == instance
}

// replaced reports whether this node has admitted a later incarnation of member id than dir.
func (a *arbiter) replaced(id, dir string) bool {
	return system.Incarnation((*a.others.Load())[id].Dir) > system.Incarnation(dir)
}

// refresh reports whether c comes from the current instance, and if so records its progress. It
// also returns true if the cluster version predates the clone guard.
func (a *arbiter) refresh(id string, c claim) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.state.Others[id]
	if now.Dir != c.Dir || now.Word != c.Instance {
		// Right after a restart the cluster version is unknown until the log is replayed. In that
		// case a non-empty starts file shows that the clone guard is enabled.
		return len(a.state.Others) == 0 && a.Machine.Version() < feature.CloneGuard
	}
	a.recordClaimLocked(id, now, c)
	return true
}

// accept makes the claimant the current instance of member id.
func (a *arbiter) accept(id string, c claim) {
	a.mu.Lock()
	now := a.state.Others[id]
	if now.Dir != c.Dir { // a new incarnation
		now = datadir.Start{}
	}
	a.recordClaimLocked(id, now, c)
	a.saveLocked(true)
	a.mu.Unlock()
	delete(a.reserved, id)
	a.Book.Learn(id, c.Addr)
	a.trans.InstanceChanged(id)
}

// recordClaimLocked records the claimant's instance and a lower bound on its progress. a.mu must be held.
func (a *arbiter) recordClaimLocked(id string, now datadir.Start, c claim) {
	if c.Reset {
		now = datadir.Start{}
	}
	next := datadir.Start{Dir: c.Dir, Word: c.Instance, Addr: c.Addr, Starts: c.Starts, Term: max(now.Term, c.Term), Commit: max(now.Commit, c.Commit, c.CatchUpTo)}
	if next == now {
		return
	}
	others := maps.Clone(a.state.Others)
	if others == nil {
		others = map[string]datadir.Start{}
	}
	others[id] = next
	a.state.Others, a.dirty = others, true
	a.publishLocked()
}

func (a *arbiter) publishLocked() {
	others := a.state.Others
	a.others.Store(&others)
}

// onNewInstance learns the address of a process that is not admitted yet, unless another process
// still responds as that node.
func (a *arbiter) onNewInstance(id, addr string, instance uint64) {
	if now, ok := a.Book.Address(id); ok && now == addr || addr == "" {
		return
	}
	a.wg.Go(func() {
		select {
		case a.sem <- struct{}{}:
		default: // busy; the peer will reconnect
			return
		}
		defer func() { <-a.sem }()
		if a.rivalOf(id, instance) == nil {
			a.Book.Learn(id, addr)
		}
	})
}

// rivalOf returns a live process of member id other than instance, or nil. It probes the addresses
// of the current instance and of the last claimant. It does so even if the claimant advertises the
// same address: a cloned machine does, and the address reaches only the original. a.sem must be
// held.
func (a *arbiter) rivalOf(id string, instance uint64) *Process {
	known := (*a.others.Load())[id]
	for _, p := range []Process{{Instance: known.Word, Addr: known.Addr}, a.reserved[id]} {
		if p.Addr == "" || p.Instance == instance {
			continue
		}
		ctx, cancel := context.WithTimeout(a.Ctx, rivalTimeout)
		peer, other, err := Who(ctx, a.trans, p.Addr)
		cancel()
		if err == nil && peer.ID == id && peer.Cluster == a.Node.Identity().Cluster && other.Instance != instance && a.ownsDir(id, other.Dir) {
			return &other
		}
	}
	return nil
}

// lostData reports whether a voter's log is shorter than it once was, in which case its vote could
// elect a leader that lacks entries it acknowledged. With an even number of voters this is
// harmless, because any two majorities share two voters.
func (a *arbiter) lostData(id string, c claim) bool {
	voters := a.voters()
	if !slices.Contains(voters, id) { // its promotion may not be committed yet
		voters = append(voters, id)
	}
	known := (*a.others.Load())[id]
	if len(voters)%2 == 0 || known.Dir != c.Dir {
		return false
	}
	// If the directory's history covers the last admitted instance but does not include it, the
	// directory lacks that instance's writes. An empty history may come from an older version.
	remembers := len(c.Instances) > 1 && known.Starts+uint64(len(c.Instances)) > c.Starts
	return remembers && !slices.Contains(c.Instances, known.Word) || c.Term < known.Term || c.Last < known.Commit
}

// ownHistory returns this data directory's start count and its most recent instance IDs.
func (a *arbiter) ownHistory() (count uint64, instances []uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state.Starts, a.state.Words
}

// begin persists this instance before any peer learns of it.
func (a *arbiter) begin() {
	a.mu.Lock()
	defer a.mu.Unlock()
	k, cluster, instance := &a.state, a.Node.Identity().Cluster, a.trans.Instance()
	if k.Cluster == cluster && slices.Contains(k.Words, instance) {
		return
	}
	if k.Cluster != cluster {
		*k = datadir.Starts{Cluster: cluster}
		a.publishLocked()
	}
	k.Starts++
	k.Words = append(slices.Clone(k.Words), instance)
	k.Words = k.Words[max(0, len(k.Words)-maxOwnInstances):]
	a.saveLocked(true)
	a.catchUp.Store(k.Owes)
	a.Behind(k.Owes > 0)
}

// saveCatchUp persists shared.catchUp.
func (a *arbiter) saveCatchUp(index uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	k := &a.state
	if k.Owes = index; index == 0 {
		// The node has caught up, so an instance that is missing from its history no longer
		// indicates lost data. Advance the start count past the history window, so that members
		// that were down do not look for that instance.
		k.Starts, k.Words = k.Starts+maxOwnInstances, []uint64{a.trans.Instance()}
	}
	a.saveLocked(true)
}

// raiseStarts advances the start count to count, which was reached by another copy of this data
// directory that ran as this node.
func (a *arbiter) raiseStarts(count uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.state.Starts = max(a.state.Starts, count)
}

// flush forgets departed members and saves any changes.
func (a *arbiter) flush() {
	a.mu.Lock()
	defer a.mu.Unlock()
	left := func(id string, k datadir.Start) bool {
		gone, ok := a.Machine.Departure(id)
		return ok && gone.Dir == k.Dir
	}
	others := maps.Clone(a.state.Others)
	maps.DeleteFunc(others, left)
	if len(others) < len(a.state.Others) {
		a.state.Others, a.dirty = others, true
		a.publishLocked()
	}
	if a.dirty {
		a.saveLocked(a.file.SyncOverdue(syncInterval))
	}
}

func (a *arbiter) saveLocked(sync bool) {
	if err := a.file.Save(a.state, sync); err != nil {
		a.Log.Warn("cannot save the starts file used to detect cloned members", "error", err)
		return
	}
	a.dirty = false
}

// close waits for the onNewInstance goroutines and closes the file. The caller must ensure that no
// more goroutines are started.
func (a *arbiter) close() {
	a.wg.Wait()
	a.file.Close()
}
