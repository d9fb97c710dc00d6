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

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
)

const (
	dirMode        = 0o700
	snapshotSuffix = ".snap"
)

// Snapshots keeps Raft's snapshots (raft.SnapshotStore) as files in a directory. The
// newest one is the node's state, and the log continues after it. So if the newest cannot
// be read, List and Open fail, and never use an older one instead. Safe for concurrent
// use.
type Snapshots struct {
	dir    string
	disk   osFiles // for dir
	retain int
	logger *slog.Logger

	waste *disposal

	mu    sync.Mutex // held while files are added or removed
	votes *Vote      // where the index of the newest snapshot is noted, or nil; guarded by mu
	// reading counts the readers of each snapshot that has any; guarded by mu
	reading map[string]int
}

// OpenSnapshots opens the store in dir. It makes dir (0700) if it is missing, and removes
// snapshots that a crash left unfinished. retain is how many snapshots are kept, at least
// 1. The program uses only the newest; the others are for people. OpenSnapshots fails if
// the newest snapshot's head or end is damaged. logger may be nil.
func OpenSnapshots(dir string, retain int, logger *slog.Logger) (*Snapshots, error) {
	if retain < 1 {
		return nil, fmt.Errorf("%s: retain is %d, but must be at least 1", dir, retain)
	}
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	s := &Snapshots{dir: dir, retain: retain, logger: logger, reading: map[string]int{}}
	err := s.prepareDir()
	if err == nil {
		s.disk, err = s.disk.within(dir)
	}
	if err != nil {
		return nil, err
	}
	s.waste = &disposal{disk: s.disk, step: disposalStep, failed: func(err error) {
		logger.Warn("cannot remove an old snapshot", "error", err)
	}}
	if err := s.removeLeftovers(); err != nil {
		return nil, err
	}
	_, err = s.List()
	return s, err
}

// keySnapshot, in the vote store, holds the index of the newest snapshot.
var keySnapshot = []byte("raftkv.snapshot")

// Guard notes the index of the newest snapshot in the vote store, now and for each new
// snapshot. That happens before older snapshots or log entries are removed. Guard fails
// if the noted snapshot is missing: with an older one, or none, the node would have lost
// writes that it had acknowledged.
func (s *Snapshots) Guard(votes *Vote) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	newest, err := s.against(votes)
	if err == nil {
		s.votes = votes
		err = s.note(newest)
	}
	return err
}

// Against does only Guard's check.
func (s *Snapshots) Against(votes *Vote) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.against(votes)
	return err
}

// against returns the index of the newest snapshot, or an error if the noted one is newer.
func (s *Snapshots) against(votes *Vote) (newest uint64, err error) {
	noted, err := votes.GetUint64(keySnapshot)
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
	if newest < noted {
		return 0, &FileError{s.dir, ErrMissing, fmt.Sprintf("the snapshot at entry %d is missing; put it back, or restore this node from the others", noted)}
	}
	return newest, nil
}

// note notes the index of a complete snapshot. The caller holds mu.
func (s *Snapshots) note(index uint64) error {
	if s.votes == nil {
		return nil
	}
	noted, err := s.votes.GetUint64(keySnapshot)
	if errors.Is(err, errNotFound) {
		err = nil
	}
	if err != nil || index <= noted {
		return err
	}
	return s.votes.SetUint64(keySnapshot, index)
}

// ReadSnapshots returns the snapshots in dir, with their ids, the newest first. It
// changes nothing. If dir does not exist, there are none.
func ReadSnapshots(dir string) (*Snapshots, []string, error) {
	s := &Snapshots{dir: dir, retain: 1, logger: slog.New(slog.DiscardHandler), reading: map[string]int{}}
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
	return syncDir(filepath.Dir(s.dir))
}

func (s *Snapshots) removeLeftovers() error {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name, ours := strings.CutSuffix(e.Name(), snapshotSuffix+tmpSuffix)
		if _, err := parseID(name); !ours || err != nil {
			continue
		}
		s.logger.Info("removing an unfinished snapshot", "file", e.Name())
		if err := os.Remove(filepath.Join(s.dir, e.Name())); err != nil {
			return err
		}
	}
	return syncDir(s.dir)
}

// Create begins a snapshot, which exists once the sink's Close has returned nil.
func (s *Snapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	maxprocs.Blocks()
	if version != 1 {
		return nil, fmt.Errorf("unsupported snapshot version %d", version)
	}
	head := snapshotHead{
		Version: version, Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	id := snapshotID{index: index, term: term, created: time.Now().UnixMilli()}
	for {
		there, err := Exists(s.path(id.String()))
		if err != nil {
			return nil, err
		}
		if !there {
			sink, err := newSink(s, id.String(), &head)
			if !errors.Is(err, os.ErrExist) {
				return sink, err
			}
		}
		id.created++ // there is one with the same index from the same millisecond
	}
}

// List returns the newest snapshot, or none. It never returns an older one, because raft
// tries the whole list until one can be restored. Then there would be a gap between that
// snapshot and the log.
func (s *Snapshots) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock() // so that reap does not remove the snapshot while it is being opened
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

// Open returns a snapshot's description and a reader of its content. The reader verifies
// each block before it returns any of it, and notices if something is missing. Its errors
// wrap ErrDamaged.
func (s *Snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	meta, r, err := s.open(id)
	if err != nil {
		return nil, nil, err
	}
	s.reading[id]++
	return meta, &lent{snapshotReader: r, back: func() { s.back(id) }}, nil
}

// open opens a snapshot. The caller holds mu, so that nobody removes the file meanwhile.
func (s *Snapshots) open(id string) (*raft.SnapshotMeta, *snapshotReader, error) {
	if _, err := parseID(id); err != nil {
		return nil, nil, err
	}
	r, err := openSnapshot(s.disk, s.path(id))
	if err != nil {
		return nil, nil, err
	}
	return r.meta(id), r, nil
}

// lent is a reader for callers of Open. Until it is closed, the snapshot's file is not
// truncated, even if the snapshot is outdated by then.
type lent struct {
	*snapshotReader
	once sync.Once
	back func()
}

// Close closes the file.
func (l *lent) Close() error {
	l.once.Do(l.back)
	return l.snapshotReader.Close()
}

func (s *Snapshots) back(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reading[id]--; s.reading[id] == 0 {
		delete(s.reading, id)
	}
}

// Close removes the remaining files of old snapshots. Until then this happens in the
// background.
func (s *Snapshots) Close() {
	s.waste.finish()
	s.disk.release() // nothing was written through it
}

// Bytes returns the size of all snapshots on disk.
func (s *Snapshots) Bytes() (total int64, err error) {
	entries, err := os.ReadDir(s.dir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil { // a file that was just removed does not count
			total += info.Size()
		}
	}
	return total, err
}

// reap removes the snapshots beyond retain. If that fails, it only logs a warning,
// because the new snapshot is safely on disk. The caller holds mu.
func (s *Snapshots) reap() {
	ids, err := s.ids()
	if err != nil {
		s.logger.Warn("cannot list snapshots", "error", err)
		return
	}
	var waste []string
	for _, id := range ids[min(s.retain, len(ids)):] {
		path := s.path(id.String())
		if s.reading[id.String()] > 0 {
			err = s.disk.remove(path) // its readers can still read all of it
		} else if err = s.disk.rename(path, path+tmpSuffix); err == nil {
			waste = append(waste, path+tmpSuffix)
		}
		if err != nil {
			s.logger.Warn("cannot remove an old snapshot", "error", err)
		}
	}
	if err := s.disk.syncDir(s.dir); err != nil { // the next start removes the files
		s.logger.Warn("cannot remove an old snapshot", "error", err)
		return
	}
	s.waste.take(waste...)
}

// ids returns all snapshots in the directory, the newest first.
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

// snapshotID names a snapshot. The one with the higher index is newer, because all
// snapshots are made from the same committed log.
type snapshotID struct {
	index, term uint64
	created     int64 // Unix milliseconds
}

// String returns the id as text. Texts sort in the same order as the snapshots.
func (id snapshotID) String() string {
	return fmt.Sprintf("%020d-%020d-%015d", id.index, id.term, id.created)
}

func parseID(name string) (snapshotID, error) {
	var id snapshotID
	_, err := fmt.Sscanf(name, "%d-%d-%d", &id.index, &id.term, &id.created)
	if err != nil || id.String() != name { // this also refuses a path
		return snapshotID{}, fmt.Errorf("%q is not a snapshot id", name)
	}
	return id, nil
}

// parsed is parseID for an id that is known to be valid.
func parsed(name string) snapshotID {
	id, _ := parseID(name)
	return id
}
