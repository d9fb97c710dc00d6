package coldstore

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm/snapshot"
)

// Snapshots is a snapshot store whose readers need not know whether a snapshot is thin. It is safe for concurrent use.
type Snapshots struct {
	*logstore.Snapshots
	// OnDamage, if set, receives each error of a reader that wraps ErrDamaged.
	OnDamage func(error)

	mu   sync.Mutex
	last measured // guarded by mu; a leader opens its snapshot again for each attempt to send it
}

// measured holds the results of snapshot.Measure.
type measured struct {
	id       string
	manifest []byte
	size     int64
}

// Open is like OpenStored, but adds the cold values to a thin snapshot. The metadata has the size of the result, which
// that of List has not.
func (s *Snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, stored, thin, err := s.OpenStored(id)
	if err != nil || !thin {
		return meta, stored, err
	}
	m, err := s.measure(id, stored)
	if err != nil {
		stored.Close()
		return nil, nil, err
	}
	meta.Size = m.size
	return meta, s.expand(stored, s.LinkDir(id), m.manifest), nil
}

// OpenStored opens a snapshot as it is on disk. The reader is a logstore.Rewinder.
func (s *Snapshots) OpenStored(id string) (meta *raft.SnapshotMeta, stored io.ReadCloser, thin bool, err error) {
	if meta, stored, err = s.Snapshots.Open(id); err != nil {
		return nil, nil, false, err
	}
	var head [snapshot.HeadSize]byte
	_, _ = io.ReadFull(stored, head[:]) // the caller's read gets the same error
	if err := stored.(logstore.Rewinder).Rewind(); err != nil {
		stored.Close()
		return nil, nil, false, err
	}
	return meta, stored, snapshot.IsThin(head), nil
}

// DiscardColdFiles frees the files of a state that is known to be wrong. Until there is a newer snapshot, a start finds
// them missing.
func (s *Snapshots) DiscardColdFiles() error {
	metas, err := s.List()
	for _, meta := range metas {
		err = errors.Join(err, os.RemoveAll(s.LinkDir(meta.ID)))
	}
	return err
}

func (s *Snapshots) measure(id string, stored io.Reader) (measured, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last.id == id {
		return s.last, nil
	}
	manifest, size, err := snapshot.Measure(stored)
	if err != nil {
		return measured{}, err
	}
	s.last = measured{id, manifest, size}
	return s.last, stored.(logstore.Rewinder).Rewind()
}

// expand returns a reader of the expanded snapshot, which takes over stored.
func (s *Snapshots) expand(stored io.ReadCloser, dir string, manifest []byte) io.ReadCloser {
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer stored.Close()
		err := writeExpanded(w, stored, dir, manifest)
		if errors.Is(err, ErrDamaged) && s.OnDamage != nil {
			s.OnDamage(err)
		}
		w.CloseWithError(err)
	}()
	return expanded{r, done}
}

func writeExpanded(w io.Writer, stored io.Reader, dir string, manifest []byte) error {
	opened, err := openCheckpoint(dir, manifest)
	if err != nil {
		return err
	}
	defer closeAll(opened)
	return snapshot.Expand(w, stored, newScanner(func(number uint32) (*file, error) {
		if f := opened[number]; f != nil {
			return f, nil
		}
		return nil, fmt.Errorf("the snapshot's list of cold files lacks %s", fileName(number))
	}).read)
}

type expanded struct {
	*io.PipeReader
	done <-chan struct{}
}

// Close returns once the snapshot's files are closed.
func (e expanded) Close() error {
	e.PipeReader.Close()
	<-e.done
	return nil
}
