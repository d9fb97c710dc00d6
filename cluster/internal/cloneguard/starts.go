package cloneguard

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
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
	reserved map[string]Process // by node ID: the last claimant that was not refused
	wg       sync.WaitGroup     // onNewInstance goroutines

	mu    sync.Mutex
	state datadir.Starts // guarded by mu
	dirty bool           // guarded by mu; state is newer than the file

	others atomic.Pointer[map[string]datadir.Start] // state.Others, for lock-free reads
}

func newArbiter(sh *shared) *arbiter {
	s := &arbiter{shared: sh, sem: make(chan struct{}, 1), reserved: map[string]Process{}}
	var err error
	if s.file, s.state, err = s.Dir.OpenStarts(); err != nil {
		s.Log.Warn("cannot read or keep on disk which processes of the members count", "error", err)
	}
	s.publishLocked()
	return s
}

func (s *arbiter) handleCalls() {
	s.trans.Handle(kindClaim, false, func(ctx context.Context, from transport.Peer, text []byte) ([]byte, error) {
		var c claim
		if err := json.Unmarshal(text, &c); err != nil {
			return nil, err
		}
		if s.Node.Identity().State == datadir.Left || !s.ownsDir(from.ID, c.Dir) {
			return nil, fmt.Errorf("this node does not know %s as a member", from.ID)
		}
		return json.Marshal(s.judge(ctx, from.ID, c))
	})
	s.trans.Handle(kindWho, true, func(context.Context, transport.Peer, []byte) ([]byte, error) {
		return json.Marshal(s.self())
	})
}

// self describes this process.
func (s *arbiter) self() Process {
	t, id := s.trans, s.Node.Identity()
	return Process{Instance: t.Word(), Dir: id.DirName(), Addr: t.Addr(), Admitted: t.Admitted(), Left: id.State == datadir.Left}
}

// judge decides on a process's claim to be member id. Claims by new instances are serialized, so
// the second of two concurrent claimants finds the first.
func (s *arbiter) judge(ctx context.Context, id string, c claim) (v verdict) {
	if r := s.Node.Raft(); r != nil {
		v.Commit = min(s.Node.CommitIndex(), r.LastIndex())
	}
	if c.NeedsLeader {
		v.LeaderCommit = s.Node.Committed(ctx)
	}
	if c.NeedsLeader || c.CatchUpTo > 0 {
		v.Status = s.status()
	}
	if s.refresh(id, c) {
		v.Persisted = true
		return v
	}
	s.sem <- struct{}{}
	defer func() { <-s.sem }()
	if s.reserved[id].Instance != c.Instance {
		if v.Rival = s.rivalOf(id, c.Instance); v.Rival != nil {
			return v
		}
		if v.Behind = c.CatchUpTo == 0 && s.lostData(id, c); v.Behind {
			v.Starts = (*s.others.Load())[id].Starts
			return v
		}
		s.reserved[id] = c.Process
	}
	if v.Persisted = c.Persist; v.Persisted {
		s.accept(id, c)
	}
	return v
}

// ownsDir reports whether dir belongs to node id: either it is the known directory, or it belongs
// to a later incarnation that was admitted while this node was down.
func (s *arbiter) ownsDir(id, dir string) bool {
	m, ok := s.Node.Member(id)
	known := m.Dir
	if !ok {
		gone, _ := s.Machine.Departure(id)
		known = gone.Dir
	}
	later := system.Incarnation(dir) > system.Incarnation(known)
	return (known == "" || known == dir || later) && !s.replaced(id, dir)
}

func (s *arbiter) isCurrent(id, dir string, instance uint64) bool {
	k, ok := (*s.others.Load())[id]
	return !ok || k.Dir != dir || k.Word == instance
}

// replaced reports whether this node has admitted a later incarnation of member id than dir.
func (s *arbiter) replaced(id, dir string) bool {
	return system.Incarnation((*s.others.Load())[id].Dir) > system.Incarnation(dir)
}

// refresh reports whether c comes from the current instance, and if so records its progress. It
// also returns true if the cluster version predates the clone guard.
func (s *arbiter) refresh(id string, c claim) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.state.Others[id]
	if now.Dir != c.Dir || now.Word != c.Instance {
		// After a restart the version is unknown until the log is replayed, but then the file is
		// not empty.
		return len(s.state.Others) == 0 && s.Machine.Version() < feature.CloneGuard
	}
	s.noteLocked(id, now, c)
	return true
}

// accept makes the claimant the current instance of member id.
func (s *arbiter) accept(id string, c claim) {
	s.mu.Lock()
	now := s.state.Others[id]
	if now.Dir != c.Dir { // a new incarnation
		now = datadir.Start{}
	}
	s.noteLocked(id, now, c)
	s.saveLocked(true)
	s.mu.Unlock()
	delete(s.reserved, id)
	s.Book.Learn(id, c.Addr)
	s.trans.InstanceChanged(id)
}

// noteLocked records the claimant's instance and a lower bound on its progress. s.mu must be held.
func (s *arbiter) noteLocked(id string, now datadir.Start, c claim) {
	if c.Reset {
		now = datadir.Start{}
	}
	next := datadir.Start{Dir: c.Dir, Word: c.Instance, Addr: c.Addr, Starts: c.Starts, Term: max(now.Term, c.Term), Commit: max(now.Commit, c.Commit, c.CatchUpTo)}
	if next == now {
		return
	}
	others := maps.Clone(s.state.Others)
	if others == nil {
		others = map[string]datadir.Start{}
	}
	others[id] = next
	s.state.Others, s.dirty = others, true
	s.publishLocked()
}

func (s *arbiter) publishLocked() {
	others := s.state.Others
	s.others.Store(&others)
}

// onNewInstance learns the address of a process that is not admitted yet, unless another process
// still responds as that node.
func (s *arbiter) onNewInstance(id, addr string, instance uint64) {
	if now, ok := s.Book.Address(id); ok && now == addr || addr == "" {
		return
	}
	s.wg.Go(func() {
		select {
		case s.sem <- struct{}{}:
		default: // busy; the peer will reconnect
			return
		}
		defer func() { <-s.sem }()
		if s.rivalOf(id, instance) == nil {
			s.Book.Learn(id, addr)
		}
	})
}

// rivalOf returns a live process of member id other than instance, or nil. It probes the addresses
// of the current instance and of the last claimant. It does so even if the claimant advertises the
// same address: a cloned machine does, and the address reaches only the original. s.sem must be
// held.
func (s *arbiter) rivalOf(id string, instance uint64) *Process {
	known := (*s.others.Load())[id]
	for _, p := range []Process{{Instance: known.Word, Addr: known.Addr}, s.reserved[id]} {
		if p.Addr == "" || p.Instance == instance {
			continue
		}
		ctx, cancel := context.WithTimeout(s.Ctx, rivalTimeout)
		peer, other, err := Who(ctx, s.trans, p.Addr)
		cancel()
		if err == nil && peer.ID == id && peer.Cluster == s.Node.Identity().Cluster && other.Instance != instance && s.ownsDir(id, other.Dir) {
			return &other
		}
	}
	return nil
}

// lostData reports whether a voter's log is shorter than it once was, in which case its vote could
// elect a leader that lacks entries it acknowledged. With an even number of voters this is
// harmless, because any two majorities share two voters.
func (s *arbiter) lostData(id string, c claim) bool {
	voters := s.voters()
	if !slices.Contains(voters, id) { // its promotion may not be committed yet
		voters = append(voters, id)
	}
	known := (*s.others.Load())[id]
	if len(voters)%2 == 0 || known.Dir != c.Dir {
		return false
	}
	// If the directory's history covers the last admitted instance but does not include it, the
	// directory lacks that instance's writes. An empty history may come from an older version.
	remembers := len(c.Instances) > 1 && known.Starts+uint64(len(c.Instances)) > c.Starts
	return remembers && !slices.Contains(c.Instances, known.Word) || c.Term < known.Term || c.Last < known.Commit
}

// own returns this data directory's start count and its most recent instance IDs.
func (s *arbiter) own() (count uint64, instances []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Starts, s.state.Words
}

// begin persists this instance before any peer learns of it.
func (s *arbiter) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	k, cluster, instance := &s.state, s.Node.Identity().Cluster, s.trans.Word()
	if k.Cluster == cluster && slices.Contains(k.Words, instance) {
		return
	}
	if k.Cluster != cluster {
		*k = datadir.Starts{Cluster: cluster}
		s.publishLocked()
	}
	k.Starts++
	k.Words = append(slices.Clone(k.Words), instance)
	k.Words = k.Words[max(0, len(k.Words)-maxOwnInstances):]
	s.saveLocked(true)
	s.catchUp.Store(k.Owes)
	s.Behind(k.Owes > 0)
}

// saveCatchUp persists shared.catchUp.
func (s *arbiter) saveCatchUp(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := &s.state
	if k.Owes = index; index == 0 {
		// The node has caught up, so a missing instance no longer indicates lost data. Advance the
		// count past the history window, for members that were down and still expect that instance.
		k.Starts, k.Words = k.Starts+maxOwnInstances, []uint64{s.trans.Word()}
	}
	s.saveLocked(true)
}

// raiseStarts advances the start count to that of another copy that ran as this node meanwhile.
func (s *arbiter) raiseStarts(count uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.Starts = max(s.state.Starts, count)
}

// flush forgets departed members and saves any changes.
func (s *arbiter) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	left := func(id string, k datadir.Start) bool {
		gone, ok := s.Machine.Departure(id)
		return ok && gone.Dir == k.Dir
	}
	others := maps.Clone(s.state.Others)
	maps.DeleteFunc(others, left)
	if len(others) < len(s.state.Others) {
		s.state.Others, s.dirty = others, true
		s.publishLocked()
	}
	if s.dirty {
		s.saveLocked(s.file.Stale(syncInterval))
	}
}

func (s *arbiter) saveLocked(sync bool) {
	if err := s.file.Save(s.state, sync); err != nil {
		s.Log.Warn("cannot save which processes of the members count", "error", err)
		return
	}
	s.dirty = false
}

// close waits for onNewInstance goroutines and closes the file. No new ones may start.
func (s *arbiter) close() {
	s.wg.Wait()
	s.file.Close()
}
