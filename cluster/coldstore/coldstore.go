// Package coldstore keeps the cold values of a node in append-only files. The files are a cache: the snapshot and the
// log hold all their contents, and a start deletes them. The package does not know what a value means, or whether it
// is still in use.
//
// Each value is sealed with AES-GCM under a key that only this process has, with its location as the nonce. That
// detects damaged and misplaced bytes, and leaves nothing readable on the disk.
package coldstore

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"path/filepath"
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
	tagSize   = 16
)

// A Store is a directory of cold values. It is safe for concurrent use.
type Store struct {
	dir      string
	prefix   string // of the file names, which must differ from those of an earlier Store in this process
	aead     cipher.AEAD
	prepare  func() error
	lastFile atomic.Uint32
	scratch  bool // see NewScratch
}

// New returns a Store in dir. It does not touch the disk yet.
func New(dir string) *Store {
	key := make([]byte, 32)
	_, _ = rand.Read(key)           // never fails
	block, _ := aes.NewCipher(key)  // fails only for another key size
	aead, _ := cipher.NewGCM(block) // fails only for another block size
	return &Store{dir: dir, prefix: rand.Text()[:8], aead: aead, prepare: sync.OnceValue(func() error { return os.RemoveAll(dir) })}
}

// Prepare deletes the files of an earlier process. The first Append does so too. The caller must own the directory.
func (s *Store) Prepare() error { return s.prepare() }

// NewFiles returns an empty set of files.
func (s *Store) NewFiles() fsm.ColdFiles { return &files{store: s, open: make(map[uint32]*file)} }

func (s *Store) nonce(buf *[12]byte, ref fsm.ColdRef) []byte {
	binary.LittleEndian.PutUint32(buf[:], ref.File)
	binary.LittleEndian.PutUint32(buf[4:], ref.Offset)
	return buf[:]
}

// unseal verifies and decrypts the stored form of a value, and appends it to dst.
func (s *Store) unseal(dst, sealed []byte, ref fsm.ColdRef) ([]byte, error) {
	var nonce [12]byte
	value, err := s.aead.Open(dst, s.nonce(&nonce, ref), sealed, nil)
	if err != nil {
		return nil, fmt.Errorf("%s is damaged at offset %d", s.path(ref.File), ref.Offset)
	}
	return value, nil
}

func (s *Store) path(number uint32) string {
	return filepath.Join(s.dir, fmt.Sprintf("%s-%08d", s.prefix, number))
}

// files implements fsm.ColdFiles.
type files struct {
	store *Store
	size  atomic.Int64

	appendMu sync.Mutex // serializes Append and Seal, and guards the fields of current; acquired before mu
	unsynced int        // guarded by appendMu
	buf      []byte     // guarded by appendMu

	mu      sync.RWMutex
	open    map[uint32]*file // guarded by mu
	current *file            // guarded by both locks; nil if the next Append starts a file
}

type file struct {
	*os.File
	number uint32
	size   int64
	values int64 // size without the tags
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
	buf := fs.buf[:0]
	for i, value := range values {
		if f.size+int64(len(buf)) > math.MaxUint32 {
			return fmt.Errorf("%d values are too large for one file", len(values))
		}
		refs[i] = fsm.ColdRef{File: f.number, Offset: uint32(f.size) + uint32(len(buf)), Len: uint32(len(value))}
		buf = fs.store.aead.Seal(buf, fs.store.nonce(&nonce, refs[i]), value, nil)
	}
	if fs.buf = buf; cap(buf) > syncBytes/2 {
		fs.buf = nil
	}
	n, err := f.WriteAt(buf, f.size)
	f.size += int64(n)
	fs.size.Add(int64(n))
	if fs.unsynced += n; err == nil && fs.unsynced >= syncBytes {
		fs.unsynced, err = 0, f.Sync()
	}
	if err != nil { // a nonce must not be used again
		fs.setCurrent(nil)
		return err
	}
	f.values += int64(len(buf) - tagSize*len(values))
	return nil
}

// writable returns the file to append to. The caller holds appendMu.
func (fs *files) writable() (*file, error) {
	s := fs.store
	if f := fs.current; f != nil && f.size < min(max(fs.Size()/fileDivisor, minFileSize), maxFileSize) {
		return f, nil
	}
	if err := s.prepare(); err != nil {
		return nil, err
	}
	f := &file{number: s.lastFile.Add(1)}
	var err error
	if f.File, err = s.create(f.number); err != nil {
		return nil, err
	}
	if old := fs.current; old != nil && fs.unsynced > 0 {
		fs.unsynced, err = 0, old.Sync()
	}
	fs.setCurrent(f)
	return f, err
}

func (fs *files) setCurrent(f *file) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.current = f; f != nil {
		fs.open[f.number] = f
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
			sizes[number] = f.values
		}
	}
	return sizes
}

func (fs *files) Read(ref fsm.ColdRef) ([]byte, error) {
	sealed := make([]byte, ref.Len+tagSize)
	if n, err := fs.readAt(sealed, ref); n < len(sealed) {
		return nil, err
	}
	return fs.store.unseal(sealed[:0], sealed, ref)
}

// readAt is like io.ReaderAt, from the start of a value.
func (fs *files) readAt(b []byte, ref fsm.ColdRef) (int, error) {
	fs.mu.RLock()
	f := fs.open[ref.File]
	fs.mu.RUnlock()
	if f == nil {
		return 0, fmt.Errorf("%s was removed", fs.store.path(ref.File))
	}
	maxprocs.WillBlock()
	n, err := f.ReadAt(b, int64(ref.Offset))
	if err != nil {
		err = fmt.Errorf("cannot read %s at offset %d: %w", f.Name(), ref.Offset, err)
	}
	return n, err
}

func (fs *files) Remove(number uint32) {
	fs.mu.Lock()
	f := fs.open[number]
	delete(fs.open, number)
	fs.mu.Unlock()
	if f != nil {
		fs.size.Add(-f.size)
		_ = f.Close()
		_ = os.Remove(f.Name()) // the next start tries again
	}
}

func (fs *files) Close() {
	fs.Seal()
	for number := range fs.Sealed() {
		fs.Remove(number)
	}
}
