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
	rivalWait  = time.Second      // how long to wait for an answer from another process of a node
	knownSyncs = 10 * time.Second // how often this node's knowledge about the others is made durable
	// maxOwnStarts is how many of its own starts a node remembers by their words.
	maxOwnStarts = 128
)

// starts knows, for each other member, which start (process) of it counts, and how much
// of the log that one had. It judges the claims of new processes.
type starts struct {
	*shared

	file *datadir.StartsFile

	// judging is a semaphore, held while a new start is judged; it guards first. Its holder waits
	// for peers, and a goroutine blocked on a mutex would stop the clock of testing/synctest.
	judging chan struct{}
	first   map[string]Process // by node id: the last process that claimed to be it and was not refused
	meeting sync.WaitGroup     // newcomers that are being judged; close waits for them

	mu    sync.Mutex
	kept  datadir.Starts // guarded by mu
	dirty bool           // guarded by mu; kept is newer than the file

	others atomic.Pointer[map[string]datadir.Start] // kept.Others, for callers that must not wait
}

func newStarts(sh *shared) *starts {
	s := &starts{shared: sh, judging: make(chan struct{}, 1), first: map[string]Process{}}
	var err error
	if s.file, s.kept, err = s.Dir.OpenStarts(); err != nil {
		s.Log.Warn("cannot read or keep on disk which processes of the members count", "error", err)
	}
	s.publishLocked()
	return s
}

// handleCalls sets the handlers.
func (s *starts) handleCalls() {
	s.trans.Handle(kindClaim, false, func(ctx context.Context, from transport.Peer, text []byte) ([]byte, error) {
		var c claim
		if err := json.Unmarshal(text, &c); err != nil {
			return nil, err
		}
		if s.Node.Identity().State == datadir.Left || !s.fits(from.ID, c.Dir) {
			return nil, fmt.Errorf("this node does not know %s as a member", from.ID)
		}
		return json.Marshal(s.judge(ctx, from.ID, c))
	})
	s.trans.Handle(kindWho, true, func(context.Context, transport.Peer, []byte) ([]byte, error) {
		return json.Marshal(s.self())
	})
}

// self describes this process.
func (s *starts) self() Process {
	t, id := s.trans, s.Node.Identity()
	return Process{Word: t.Word(), Dir: id.DirName(), Addr: t.Addr(), Admitted: t.Admitted(), Left: id.State == datadir.Left}
}

// judge answers another process's claim to be a member. Two processes of one node that claim its
// place at the same time are heard one after the other. So the second one finds the first.
func (s *starts) judge(ctx context.Context, id string, c claim) (v verdict) {
	if r := s.Node.Raft(); r != nil {
		v.Commit = min(s.Node.CommitIndex(), r.LastIndex())
	}
	if c.Asks {
		v.UpTo = s.Node.Committed(ctx)
	}
	if c.Asks || c.Owes > 0 {
		v.Estate = s.estate()
	}
	if s.counted(id, c) {
		v.Kept = true
		return v
	}
	s.judging <- struct{}{}
	defer func() { <-s.judging }()
	if s.first[id].Word != c.Word {
		if v.Other = s.rivalOf(id, c.Word); v.Other != nil {
			return v
		}
		if v.Behind = c.Owes == 0 && s.lacks(id, c); v.Behind {
			v.Starts = (*s.others.Load())[id].Starts
			return v
		}
		s.first[id] = c.Process
	}
	if v.Kept = c.Take; v.Kept {
		s.take(id, c)
	}
	return v
}

// fits reports whether, as far as this node knows, that data directory belongs to the
// node with that id. It does if it is the known one, or that of a later incarnation,
// which was admitted while this node was away.
func (s *starts) fits(id, dir string) bool {
	m, ok := s.Node.Member(id)
	known := m.Dir
	if !ok {
		gone, _ := s.Machine.Departure(id)
		known = gone.Dir
	}
	later := system.Incarnation(dir) > system.Incarnation(known)
	return (known == "" || known == dir || later) && !s.replaced(id, dir)
}

// counts is Claims.Counts.
func (s *starts) counts(id, dir string, word uint64) bool {
	k, ok := (*s.others.Load())[id]
	return !ok || k.Dir != dir || k.Word == word
}

// replaced reports whether this node has let in a later incarnation of a member than the one with
// this data directory.
func (s *starts) replaced(id, dir string) bool {
	return system.Incarnation((*s.others.Load())[id].Dir) > system.Incarnation(dir)
}

// counted reports whether a claim is that of the start that counts, and notes how far that start
// is. It also returns true if the cluster's version is too low for starts to count.
func (s *starts) counted(id string, c claim) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.kept.Others[id]
	if now.Dir != c.Dir || now.Word != c.Word {
		// After a restart the version is not known until the log is replayed, but then the
		// file is not empty.
		return len(s.kept.Others) == 0 && s.Machine.Version() < feature.CloneGuard
	}
	s.noteLocked(id, now, c)
	return true
}

// take makes a start the one that counts.
func (s *starts) take(id string, c claim) {
	s.mu.Lock()
	now := s.kept.Others[id]
	if now.Dir != c.Dir { // another incarnation
		now = datadir.Start{}
	}
	s.noteLocked(id, now, c)
	s.saveLocked(true)
	s.mu.Unlock()
	delete(s.first, id)
	s.Book.Learn(id, c.Addr)
	s.trans.Recount(id)
}

// noteLocked notes a start, and how far its node was at least.
func (s *starts) noteLocked(id string, now datadir.Start, c claim) {
	if c.Anew {
		now = datadir.Start{}
	}
	next := datadir.Start{Dir: c.Dir, Word: c.Word, Addr: c.Addr, Starts: c.Starts, Term: max(now.Term, c.Term), Commit: max(now.Commit, c.Commit, c.Owes)}
	if next == now {
		return
	}
	others := maps.Clone(s.kept.Others)
	if others == nil {
		others = map[string]datadir.Start{}
	}
	others[id] = next
	s.kept.Others, s.dirty = others, true
	s.publishLocked()
}

func (s *starts) publishLocked() {
	others := s.kept.Others
	s.others.Store(&others)
}

// newcomer learns the address of a process that does not count yet. The address may be
// new. It is accepted unless another process answers as that node.
func (s *starts) newcomer(id, addr string, word uint64) {
	if now, ok := s.Book.Address(id); ok && now == addr || addr == "" {
		return
	}
	s.meeting.Go(func() {
		select {
		case s.judging <- struct{}{}:
		default: // it comes again
			return
		}
		defer func() { <-s.judging }()
		if s.rivalOf(id, word) == nil {
			s.Book.Learn(id, addr)
		}
	})
}

// rivalOf looks for another process of a member than the one with this word. It asks at the address
// of the start that counts, and of the one that claimed the place last. It does so even if the
// newcomer names the same address: a cloned machine does that, and only the original is reached
// there. s.judging is held.
func (s *starts) rivalOf(id string, word uint64) *Process {
	known := (*s.others.Load())[id]
	for _, p := range []Process{{Word: known.Word, Addr: known.Addr}, s.first[id]} {
		if p.Addr == "" || p.Word == word {
			continue
		}
		ctx, cancel := context.WithTimeout(s.Ctx, rivalWait)
		peer, other, err := Who(ctx, s.trans, p.Addr)
		cancel()
		if err == nil && peer.ID == id && peer.Cluster == s.Node.Identity().Cluster && other.Word != word && s.fits(id, other.Dir) {
			return &other
		}
	}
	return nil
}

// lacks reports whether a voter has less of the log than it once had. Then its vote could
// elect a leader without entries that it acknowledged. With an even number of voters, any
// two majorities share two voters, so one that has lost entries does no harm.
func (s *starts) lacks(id string, c claim) bool {
	voters := s.voters()
	if !slices.Contains(voters, id) { // the change that makes it a voter may not be committed yet
		voters = append(voters, id)
	}
	known := (*s.others.Load())[id]
	if len(voters)%2 == 0 || known.Dir != c.Dir {
		return false
	}
	// A directory that remembers the starts of that time, but not the one that counted, lacks what
	// that one did. One that remembers nothing may be of an older program.
	remembers := len(c.Words) > 1 && known.Starts+uint64(len(c.Words)) > c.Starts
	return remembers && !slices.Contains(c.Words, known.Word) || c.Term < known.Term || c.Last < known.Commit
}

// own returns how often a node was started on this data directory, and the words of the last
// starts.
func (s *starts) own() (count uint64, words []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kept.Starts, s.kept.Words
}

// begin saves this start, before any other node hears of it.
func (s *starts) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	k, cluster, word := &s.kept, s.Node.Identity().Cluster, s.trans.Word()
	if k.Cluster == cluster && slices.Contains(k.Words, word) {
		return
	}
	if k.Cluster != cluster {
		*k = datadir.Starts{Cluster: cluster}
		s.publishLocked()
	}
	k.Starts++
	k.Words = append(slices.Clone(k.Words), word)
	k.Words = k.Words[max(0, len(k.Words)-maxOwnStarts):]
	s.saveLocked(true)
	s.owes.Store(k.Owes)
	s.Behind(k.Owes > 0)
}

// owe saves shared.owes.
func (s *starts) owe(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := &s.kept
	if k.Owes = index; index == 0 {
		// This node has everything again that it ever had. So it no longer matters if this
		// directory does not remember a start. Members that were away meanwhile will ask for
		// that one.
		k.Starts, k.Words = k.Starts+maxOwnStarts, []uint64{s.trans.Word()}
	}
	s.saveLocked(true)
}

// outlive continues the count of starts from that of another directory, which was the node
// meanwhile.
func (s *starts) outlive(count uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept.Starts = max(s.kept.Starts, count)
}

// keep saves what this node has learned about the others, and forgets members that have
// left.
func (s *starts) keep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	left := func(id string, k datadir.Start) bool {
		gone, ok := s.Machine.Departure(id)
		return ok && gone.Dir == k.Dir
	}
	others := maps.Clone(s.kept.Others)
	maps.DeleteFunc(others, left)
	if len(others) < len(s.kept.Others) {
		s.kept.Others, s.dirty = others, true
		s.publishLocked()
	}
	if s.dirty {
		s.saveLocked(s.file.Stale(knownSyncs))
	}
}

func (s *starts) saveLocked(sync bool) {
	if err := s.file.Save(s.kept, sync); err != nil {
		s.Log.Warn("cannot save which processes of the members count", "error", err)
		return
	}
	s.dirty = false
}

// close waits until no newcomer is being judged, and closes the file. No newcomer may
// come after this.
func (s *starts) close() {
	s.meeting.Wait()
	s.file.Close()
}
