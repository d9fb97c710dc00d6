package snapshot

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/replica"
)

// shrink takes a new snapshot and compacts the log. That frees the old entries, and the cold files that only the
// previous snapshot used.
func (s *Snapshotter) shrink(r *replica.RaftNode) error {
	s.measureColdFiles()
	// A snapshot that cannot refer to the cold files would copy their values, and use space instead of freeing it.
	if !s.Stats.cannotRefer.Load() {
		if err := s.tryWrite(s.Tasks.Ctx, 0); err != nil {
			return err
		}
	}
	if err := s.writeMu.Lock(s.Tasks.Ctx); err != nil {
		return err
	}
	defer s.writeMu.Unlock()
	return s.compact(r, 0) // also if there was nothing new to write
}

// ThinIfDiverged rewrites a diverged node's snapshot as a thin one, which refers to the cold files instead of holding
// their values. It is called at startup, before any entry is applied. A diverged node takes no snapshots later, so an
// ordinary snapshot would stay on disk next to the cold files, and leave no space for the leader's state.
func (s *Snapshotter) ThinIfDiverged(r *replica.RaftNode) {
	if s.Divergence.CanSnapshot() || s.writeMu.Lock(s.Tasks.Ctx) != nil {
		return
	}
	defer s.writeMu.Unlock()
	if err := s.rewrite(r); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		s.Log.Warn("cannot replace the snapshot by one that refers to the cold files", "error", err)
	}
}

// rewrite writes the newest snapshot again, if that frees the space of cold values. It bypasses hashicorp/raft, which
// takes no snapshot until it has applied an entry since the start. A restarted follower that needs the leader's
// snapshot cannot apply any entry. The caller must hold writeMu.
func (s *Snapshotter) rewrite(r *replica.RaftNode) error {
	if s.Stats.usage().coldGarbage() == 0 || s.State.Applied.Broken.Load() || s.Divergence.LacksKeys() {
		return raft.ErrNothingNewToSnapshot
	}
	metas, err := r.Snaps.List()
	if err != nil {
		return err
	}
	if len(metas) == 0 || metas[0].Index != r.SnapshotIndex() { // the state was not loaded from the newest snapshot
		return raft.ErrNothingNewToSnapshot
	}
	meta, view := metas[0], s.State.Machine.Snapshot()
	snapshot := s.wrap(view)
	defer snapshot.Release()
	if view.Position().Index > meta.Index { // an entry has been applied meanwhile
		return raft.ErrNothingNewToSnapshot
	}
	sink, err := r.Snaps.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, nil)
	if err != nil {
		return err
	}
	return snapshot.Persist(sink)
}
