package logstore

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
)

const (
	dirMode        = 0o700
	snapshotSuffix = ".snap"
)

// Snapshots is a raft.SnapshotStore that keeps one file per snapshot. The log continues from the
// newest snapshot, so if that is unreadable, List and Open fail instead of falling back to an older
// snapshot. It is safe for concurrent use.
type Snapshots struct {
	dir    string
	disk   osFS // rooted at dir
	retain int
	keys   *keyring.Keyring // nil for plaintext
	logger *slog.Logger

	deleter *deleter

	mu    sync.Mutex // held while files are added or removed
	votes *VoteStore // records the newest snapshot's index; may be nil; guarded by mu
	// readers counts the open readers by snapshot ID. Guarded by mu.
	readers map[string]int
	// reaped lists the IDs of renamed snapshots that their last reader must delete. Guarded by mu.
	reaped []string
	// staged is the snapshot that Stage has offered to Create, or nil. Guarded by mu.
	staged *StagedSnapshot
}

// OpenSnapshots opens the store in dir, creating dir with mode 0700 if necessary and removing
// unfinished snapshots. It fails if the newest snapshot's header or trailer is corrupt. The store
// keeps retain snapshots, at least 1; only the newest is used, the rest are for offline recovery.
// logger may be nil.
func OpenSnapshots(dir string, retain int, logger *slog.Logger, opts ...Option) (*Snapshots, error) {
	if retain < 1 {
		return nil, fmt.Errorf("%s: invalid snapshot retention count %d: must be at least 1", dir, retain)
	}
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	s := &Snapshots{dir: dir, retain: retain, keys: newSegmentOptions(opts...).keys, logger: logger, readers: map[string]int{}}
	err := s.prepareDir()
	if err == nil {
		s.disk, err = s.disk.openRoot(dir)
	}
	if err != nil {
		return nil, err
	}
	s.deleter = &deleter{disk: s.disk, step: deleteStep, onError: func(err error) {
		logger.Warn("cannot remove an old snapshot", "error", err)
	}}
	if err := s.removeLeftovers(); err != nil {
		return nil, err
	}
	_, err = s.List()
	return s, err
}

// keySnapshot is the stable store key for the newest snapshot's index.
var keySnapshot = []byte("raftkv.snapshot")

// TrackNewest records the newest snapshot's index in votes. From then on, the index of each new
// snapshot is recorded before older snapshots or log entries are deleted. TrackNewest fails if the
// previously recorded snapshot is missing, since the node would then have lost acknowledged writes.
func (s *Snapshots) TrackNewest(votes *VoteStore) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	newest, err := s.checkNewestLocked(votes)
	if err == nil {
		s.votes = votes
		err = s.recordNewest(newest)
	}
	return err
}

// CheckNewest returns an error if the snapshot recorded by TrackNewest is missing.
func (s *Snapshots) CheckNewest(votes *VoteStore) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.checkNewestLocked(votes)
	return err
}

// checkNewestLocked returns the newest snapshot's index, or an error if votes records a newer
// snapshot.
func (s *Snapshots) checkNewestLocked(votes *VoteStore) (newest uint64, err error) {
	recorded, err := votes.GetUint64(keySnapshot)
	if err != nil && !errors.Is(err, errNotFound) {
		return 0, err
	}
	ids, err := s.ids()
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return 0, err
	}
	if len(ids) > 0 {
		newest = ids[0].index
	}
	if newest < recorded {
		return 0, &FileError{s.dir, ErrMissing, fmt.Sprintf("the snapshot at entry %d is missing; put it back, or restore this node from its peers", recorded)}
	}
	return newest, nil
}

// recordNewest stores the index of a durable snapshot. The caller holds mu.
func (s *Snapshots) recordNewest(index uint64) error {
	if s.votes == nil {
		return nil
	}
	recorded, err := s.votes.GetUint64(keySnapshot)
	if errors.Is(err, errNotFound) {
		err = nil
	}
	if err != nil || index <= recorded {
		return err
	}
	return s.votes.SetUint64(keySnapshot, index)
}

// ReadSnapshots opens dir read-only and returns the snapshot IDs, newest first. A missing directory
// has no snapshots.
func ReadSnapshots(dir string, opts ...Option) (*Snapshots, []string, error) {
	s := &Snapshots{dir: dir, retain: 1, keys: newSegmentOptions(opts...).keys, logger: slog.New(slog.DiscardHandler), readers: map[string]int{}}
	ids, err := s.ids()
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	var list []string
	for _, id := range ids {
		list = append(list, id.String())
	}
	return s, list, err
}

func (s *Snapshots) prepareDir() error {
	if err := os.MkdirAll(s.dir, dirMode); err != nil {
		return err
	}
	if err := os.Chmod(s.dir, dirMode); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(s.dir))
}

func (s *Snapshots) removeLeftovers() error {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return err
	}
	var paths []string
	for _, e := range entries {
		name, ours := strings.CutSuffix(e.Name(), snapshotSuffix+tmpSuffix)
		if _, err := parseID(name); !ours || err != nil {
			continue
		}
		s.logger.Info("removing an unfinished snapshot", "file", e.Name())
		paths = append(paths, filepath.Join(s.dir, e.Name()))
	}
	if err := atomicfile.SyncDir(s.dir); err != nil { // the deleter needs durable names
		return err
	}
	s.removeLeftoverLinks(entries)
	for _, path := range paths {
		if err := s.removeTemporary(path); err != nil {
			return err
		}
	}
	return nil
}

// removeTemporary removes a file that has a temporary name: in the background if it is large, and
// otherwise immediately.
func (s *Snapshots) removeTemporary(path string) error {
	if info, err := os.Stat(path); err == nil && info.Size() > 2*deleteStep {
		s.deleter.enqueue(path)
		return nil
	}
	return s.disk.remove(path)
}

// Create starts a snapshot. It becomes visible when the sink is closed successfully.
func (s *Snapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	maxprocs.WillBlock()
	if version != 1 {
		return nil, fmt.Errorf("unsupported snapshot version %d", version)
	}
	head := snapshotHeader{
		Version: version, Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if staged := s.takeStaged(index, term); staged != nil {
		return staged, nil
	}
	id := snapshotID{index: index, term: term, created: time.Now().UnixMilli()}
	if ids, err := s.ids(); err == nil && len(ids) > 0 && ids[0].index == index {
		id.created = max(id.created, ids[0].created+1) // sort as newer even if the clock went back
	}
	for {
		exists, err := Exists(s.path(id.String()))
		if err != nil {
			return nil, err
		}
		if !exists {
			sink, err := newSink(s, id.String(), &head)
			if !errors.Is(err, os.ErrExist) {
				return sink, err
			}
		}
		id.created++ // same index and same millisecond as an existing snapshot
	}
}

// List returns at most one snapshot, the newest. If it returned more, hashicorp/raft could fall
// back to an older snapshot, which would leave a gap between the snapshot and the log.
func (s *Snapshots) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock() // keep reap from removing the file
	defer s.mu.Unlock()
	ids, err := s.ids()
	if err != nil || len(ids) == 0 {
		return nil, err
	}
	meta, r, err := s.open(ids[0].String())
	if err != nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{meta}, r.Close()
}

// Open returns a snapshot's metadata and content. The reader verifies each block before returning
// it; its errors wrap ErrDamaged.
func (s *Snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	meta, r, err := s.open(id)
	if err != nil {
		return nil, nil, err
	}
	s.readers[id]++
	return meta, &pinnedReader{snapshotReader: r, unpin: func() { s.unpin(id) }}, nil
}

// open opens a snapshot. The caller holds mu, which keeps reap from removing the file.
func (s *Snapshots) open(id string) (*raft.SnapshotMeta, *snapshotReader, error) {
	if _, err := parseID(id); err != nil {
		return nil, nil, err
	}
	r, err := openSnapshot(s.disk, s.path(id), s.keys)
	if err != nil {
		return nil, nil, err
	}
	return r.meta(id), r, nil
}

// pinnedReader keeps a snapshot file from being truncated until the reader is closed.
type pinnedReader struct {
	*snapshotReader
	once  sync.Once
	unpin func()
}

// Close closes and unpins the file.
func (l *pinnedReader) Close() error {
	defer l.once.Do(l.unpin)
	return l.snapshotReader.Close()
}

func (s *Snapshots) unpin(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.readers[id]--; s.readers[id] > 0 {
		return
	}
	delete(s.readers, id)
	if i := slices.Index(s.reaped, id); i >= 0 {
		s.reaped = slices.Delete(s.reaped, i, i+1)
		s.delete(id)
	}
}

// delete removes a snapshot that was renamed and has no readers.
func (s *Snapshots) delete(id string) {
	s.deleter.enqueue(s.path(id) + tmpSuffix)
	s.removeLinks(id)
}

// Close finishes deleting old snapshots and closes the directory.
func (s *Snapshots) Close() {
	s.deleter.flush()
	s.disk.release() // closing a directory cannot lose data, so ignore the error
}

// Bytes returns the size of all snapshots on disk, without the files that they link.
func (s *Snapshots) Bytes() (total int64, err error) {
	entries, err := os.ReadDir(s.dir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && !e.IsDir() { // skip files that were just removed
			total += info.Size()
		}
	}
	return total, err
}

// FinishDeletes removes the files of deleted snapshots now, instead of gradually.
func (s *Snapshots) FinishDeletes() { s.deleter.flush() }

// Prune deletes the snapshots below the given index, except the newest.
func (s *Snapshots) Prune(below uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reap(below)
}

// reap deletes the snapshots beyond the retention count or below the given index, but never the
// newest. An older snapshot with links is deleted too, because its files may be large. Errors are
// only logged, because the newest snapshot is durable. The caller holds mu.
func (s *Snapshots) reap(below uint64) {
	ids, err := s.ids()
	if err != nil {
		s.logger.Warn("cannot list snapshots", "error", err)
		return
	}
	keep := min(s.retain, len(ids))
	for keep > 1 && (ids[keep-1].index < below || s.hasLinks(ids[keep-1].String())) {
		keep--
	}
	if keep == len(ids) {
		return
	}
	var renamed []string
	for _, id := range ids[keep:] {
		path := s.path(id.String())
		if err := s.disk.rename(path, path+tmpSuffix); err != nil {
			s.logger.Warn("cannot remove an old snapshot", "error", err)
			continue
		}
		renamed = append(renamed, id.String())
	}
	if err := s.disk.syncDir(s.dir); err != nil { // the next startup removes the renamed files
		s.logger.Warn("cannot remove an old snapshot", "error", err)
		return
	}
	for _, id := range renamed {
		if s.readers[id] > 0 {
			s.reaped = append(s.reaped, id)
		} else {
			s.delete(id)
		}
	}
}

// ids lists the snapshots, newest first.
func (s *Snapshots) ids() ([]snapshotID, error) {
	names, err := s.disk.list(s.dir)
	if err != nil {
		return nil, err
	}
	var ids []snapshotID
	for _, file := range names {
		name, is := strings.CutSuffix(file, snapshotSuffix)
		if !is {
			continue
		}
		id, err := parseID(name)
		if err != nil {
			return nil, foreign(filepath.Join(s.dir, file), "is not a raftkv snapshot; move it elsewhere")
		}
		ids = append(ids, id)
	}
	slices.SortFunc(ids, func(a, b snapshotID) int { return strings.Compare(b.String(), a.String()) })
	return ids, nil
}

func (s *Snapshots) path(id string) string { return filepath.Join(s.dir, id+snapshotSuffix) }

// snapshotID names a snapshot. All snapshots derive from the same committed log, so a higher index
// is always newer.
type snapshotID struct {
	index, term uint64
	created     int64 // Unix milliseconds
}

// String formats the ID so that lexical order is snapshot order.
func (id snapshotID) String() string {
	return fmt.Sprintf("%020d-%020d-%015d", id.index, id.term, id.created)
}

func parseID(name string) (snapshotID, error) {
	var id snapshotID
	_, err := fmt.Sscanf(name, "%d-%d-%d", &id.index, &id.term, &id.created)
	if err != nil || id.String() != name { // also rejects path separators
		return snapshotID{}, fmt.Errorf("invalid snapshot ID %q", name)
	}
	return id, nil
}

// parseValidID parses an ID that is known to be well-formed.
func parseValidID(name string) snapshotID {
	id, _ := parseID(name)
	return id
}
