// Package coldstore keeps the cold values of a node in append-only files, and lets snapshots refer to those files. It
// does not know what a value means, or whether it is still in use. See DESIGN.md.
package coldstore

import (
	"crypto/rand"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
	"github.com/raftkv/raftkv/fsm"
)

const (
	// A file is sealed at 1/fileDivisor of the size of all files, within these limits. Space is reclaimed by the file.
	minFileSize, maxFileSize = 4 << 20, 1 << 30
	fileDivisor              = 64
	// syncBytes limits the written data that waits in the page cache, where it counts against a cgroup.
	syncBytes = 8 << 20
)

// A Store is a directory of cold values. It is safe for concurrent use.
type Store struct {
	dir     string
	prepare func() error
	scratch bool // see NewScratch
}

// New returns a Store in dir. It does not touch the disk yet.
func New(dir string) *Store {
	return &Store{dir: dir, prepare: sync.OnceValue(func() error { return os.RemoveAll(dir) })}
}

// Prepare deletes the files of an earlier process. The first Append does so too. The caller must own the directory.
func (s *Store) Prepare() error { return s.prepare() }

// NewFiles returns an empty set of files.
func (s *Store) NewFiles() fsm.ColdFiles {
	return &files{store: s, prefix: rand.Text()[:8], open: make(map[uint32]*file)}
}

func (s *Store) makeDir() error {
	if err := s.prepare(); err != nil {
		return err
	}
	return os.MkdirAll(s.dir, 0o700)
}

// files implements fsm.ColdFiles.
type files struct {
	store  *Store
	prefix string // of the file names
	size   atomic.Int64

	appendMu sync.Mutex // serializes Append and Seal, and guards the fields of current; acquired before mu
	lastFile uint32     // guarded by appendMu
	unsynced int        // guarded by appendMu
	buf      []byte     // guarded by appendMu

	mu      sync.RWMutex
	open    map[uint32]*file // guarded by mu
	current *file            // guarded by both locks; nil if the next Append starts a file
}

func (fs *files) path(number uint32) string {
	return filepath.Join(fs.store.dir, fs.prefix+"-"+fileName(number))
}

func (fs *files) Append(values [][]byte, refs []fsm.ColdRef) error {
	fs.appendMu.Lock()
	defer fs.appendMu.Unlock()
	maxprocs.WillBlock()
	f, err := fs.writable()
	if err != nil {
		return err
	}
	var nonce [12]byte
	size := 0
	for _, value := range values {
		size += len(value) + tagSize
	}
	buf := slices.Grow(fs.buf[:0], size) // grow once, or Seal would copy the buffer for every value
	for i, value := range values {
		if f.Size+int64(len(buf)) > math.MaxUint32 {
			return fmt.Errorf("%d values are too large for one file", len(values))
		}
		refs[i] = fsm.ColdRef{File: f.Number, Offset: uint32(f.Size) + uint32(len(buf)), Len: uint32(len(value))}
		buf = f.aead.Seal(buf, nonceOf(&nonce, refs[i]), value, nil)
	}
	if fs.buf = buf; cap(buf) > syncBytes/2 {
		fs.buf = nil
	}
	for part := range slices.Chunk(buf, syncBytes) { // in one call, a large value would look like a hang
		if err := fs.write(f, part); err != nil { // a nonce must not be used again
			fs.setCurrent(nil)
			return err
		}
	}
	f.Values += int64(len(buf) - tagSize*len(values))
	return nil
}

// write appends b to f, and syncs f if that is due. The caller holds appendMu.
func (fs *files) write(f *file, b []byte) error {
	defer endBlocked(beginBlocked(writeGrace))
	n, err := f.WriteAt(b, f.Size)
	f.Size += int64(n)
	fs.size.Add(int64(n))
	if fs.unsynced += n; err == nil && fs.unsynced >= syncBytes {
		fs.unsynced, err = 0, f.sync()
	}
	return err
}

// writable returns the file to append to. The caller holds appendMu.
func (fs *files) writable() (*file, error) {
	if f := fs.current; f != nil && f.Size < min(max(fs.Size()/fileDivisor, minFileSize), maxFileSize) {
		return f, nil
	}
	defer endBlocked(beginBlocked(writeGrace))
	fs.lastFile++
	f := newFile(fs.lastFile)
	var err error
	if f.File, err = fs.store.create(fs.path(f.Number)); err != nil {
		return nil, err
	}
	if old := fs.current; old != nil && fs.unsynced > 0 {
		fs.unsynced, err = 0, old.sync()
	}
	fs.setCurrent(f)
	return f, err
}

func (fs *files) setCurrent(f *file) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.current = f; f != nil {
		fs.open[f.Number] = f
	}
}

func (fs *files) Size() int64 { return fs.size.Load() }

func (fs *files) Seal() {
	fs.appendMu.Lock()
	defer fs.appendMu.Unlock()
	fs.setCurrent(nil)
}

func (fs *files) Sealed() fsm.ColdUsage {
	fs.mu.RLock()
	defer fs.mu.RUnlock()
	sizes := make(fsm.ColdUsage, len(fs.open))
	for number, f := range fs.open {
		if f != fs.current {
			sizes[number] = f.Values
		}
	}
	return sizes
}

func (fs *files) Read(ref fsm.ColdRef) ([]byte, error) {
	f, err := fs.find(ref.File)
	if err != nil {
		return nil, err
	}
	return f.read(ref)
}

func (fs *files) NewScanner() func(fsm.ColdRef) ([]byte, error) { return newScanner(fs.find).read }

func (fs *files) find(number uint32) (*file, error) {
	fs.mu.RLock()
	defer fs.mu.RUnlock()
	if f := fs.open[number]; f != nil {
		return f, nil
	}
	return nil, fmt.Errorf("%s was removed", fs.path(number))
}

func (fs *files) Remove(number uint32) {
	fs.mu.Lock()
	f := fs.open[number]
	delete(fs.open, number)
	fs.mu.Unlock()
	if f != nil {
		defer endBlocked(beginBlocked(writeGrace))
		fs.size.Add(-f.Size)
		_ = f.Close()
		_ = os.Remove(fs.path(number)) // the next start tries again
	}
}

func (fs *files) Close() {
	fs.Seal()
	for number := range fs.Sealed() {
		fs.Remove(number)
	}
}
