package logstore

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"
)

var errNotStaged = errors.New("the staged snapshot was withdrawn")

// A StagedSnapshot lets hashicorp/raft install a snapshot that is already on disk, without copying it. The caller
// passes it as the body of an InstallSnapshot request of size 0. Raft then gets the finished sink from Create, and
// copies nothing into it.
type StagedSnapshot struct {
	sink  *sink
	taken bool // Create has returned sink; guarded by Snapshots.mu
}

// Stage makes the next Create for the same index and term return the given sink. That sink must come from s, and must
// already hold the whole snapshot. Until Withdraw, the caller must keep all other snapshots of that index from being
// created.
func (s *Snapshots) Stage(complete raft.SnapshotSink) *StagedSnapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.staged = &StagedSnapshot{sink: complete.(*sink)}
	return s.staged
}

// Read returns io.EOF if Create has returned the staged sink. Otherwise it fails, so that no empty snapshot is installed.
func (g *StagedSnapshot) Read([]byte) (int, error) {
	g.sink.store.mu.Lock()
	defer g.sink.store.mu.Unlock()
	if !g.taken {
		return 0, errNotStaged
	}
	return 0, io.EOF
}

// Withdraw undoes Stage, and reports whether Create has returned the sink. If not, the caller still owns the sink.
func (g *StagedSnapshot) Withdraw() (taken bool) {
	s := g.sink.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.staged == g {
		s.staged = nil
	}
	return g.taken
}

// takeStaged returns the staged sink if it is for the given entry, or nil. The caller holds mu.
func (s *Snapshots) takeStaged(index, term uint64) *sink {
	g := s.staged
	if g == nil {
		return nil
	}
	if id := parseValidID(g.sink.id); id.index != index || id.term != term {
		return nil
	}
	s.staged, g.taken = nil, true
	return g.sink
}
