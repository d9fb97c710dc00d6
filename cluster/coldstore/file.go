package coldstore

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
	"github.com/raftkv/raftkv/fsm"
)

const (
	keySize = 32
	tagSize = 16
)

// ErrDamaged is wrapped by the errors for a cold file that is missing, cannot be read, or has wrong contents.
var ErrDamaged = errors.New("a file with cold values is damaged")

func damaged(cause error) error { return fmt.Errorf("%w: %w", ErrDamaged, cause) }

// fileInfo is a file's entry in a manifest, which holds the fields in this order, little-endian.
type fileInfo struct {
	Number uint32
	Size   int64
	Values int64 // Size without the tags
	Key    [keySize]byte
}

// A file holds values, each sealed with AES-GCM under the file's own key, with its location as the nonce. That detects
// damaged and misplaced bytes, and leaves nothing readable without the manifest.
type file struct {
	*os.File
	fileInfo
	aead cipher.AEAD

	syncMu  sync.Mutex
	syncErr error // guarded by syncMu
}

func fileName(number uint32) string { return fmt.Sprintf("%08d", number) }

// newFile returns a file with a new key. The caller sets File.
func newFile(number uint32) *file {
	info := fileInfo{Number: number}
	_, _ = rand.Read(info.Key[:]) // never fails
	return info.file()
}

func (info fileInfo) file() *file {
	block, _ := aes.NewCipher(info.Key[:]) // fails only for another key size
	aead, _ := cipher.NewGCM(block)        // fails only for another block size
	return &file{fileInfo: info, aead: aead}
}

// open opens the file at path for reading, and checks its size.
func (info fileInfo) open(path string) (_ *file, err error) {
	f := info.file()
	if f.File, err = os.Open(path); errors.Is(err, os.ErrNotExist) {
		return nil, damaged(err)
	} else if err != nil {
		return nil, err
	}
	stat, err := f.Stat()
	if err == nil && stat.Size() < info.Size {
		err = damaged(fmt.Errorf("%s has %d bytes instead of %d", path, stat.Size(), info.Size))
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// sync returns the first error of any call, because the kernel reports a lost write only once.
func (f *file) sync() error {
	f.syncMu.Lock()
	defer f.syncMu.Unlock()
	if f.syncErr == nil {
		maxprocs.WillBlock()
		f.syncErr = f.Sync()
	}
	return f.syncErr
}

// mayHaveLostWrites reports whether a sync has failed.
func (f *file) mayHaveLostWrites() bool {
	f.syncMu.Lock()
	defer f.syncMu.Unlock()
	return f.syncErr != nil
}

func nonceOf(buf *[12]byte, ref fsm.ColdRef) []byte {
	binary.LittleEndian.PutUint32(buf[:], ref.File)
	binary.LittleEndian.PutUint32(buf[4:], ref.Offset)
	return buf[:]
}

// read returns a value in new memory.
func (f *file) read(ref fsm.ColdRef) ([]byte, error) {
	// Track the whole read. Although fetch should not wait for the disk, a filesystem or a virus scanner can block it.
	defer endBlocked(beginBlocked(readGrace))
	sealed := make([]byte, ref.Len+tagSize)
	if !fetch(f.File, sealed, int64(ref.Offset)) {
		if n, err := f.readAt(sealed, ref); n < len(sealed) {
			return nil, err
		}
	}
	return f.unseal(sealed[:0], sealed, ref)
}

// readAt is like io.ReaderAt, from the start of a value. The caller has called beginBlocked.
func (f *file) readAt(b []byte, ref fsm.ColdRef) (int, error) {
	maxprocs.WillBlock()
	n, err := f.ReadAt(b, int64(ref.Offset))
	if err != nil {
		err = damaged(fmt.Errorf("cannot read %s at offset %d: %w", f.Name(), ref.Offset, err))
	}
	return n, err
}

// unseal verifies and decrypts the stored form of a value, and appends it to dst.
func (f *file) unseal(dst, sealed []byte, ref fsm.ColdRef) ([]byte, error) {
	var nonce [12]byte
	value, err := f.aead.Open(dst, nonceOf(&nonce, ref), sealed, nil)
	if err != nil {
		return nil, damaged(fmt.Errorf("%s has wrong bytes at offset %d", f.Name(), ref.Offset))
	}
	return value, nil
}
