package logstore

import (
	"bytes"
	"crypto/cipher"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/raftkv/raftkv/cluster/keyring"
)

// sealOverhead is the size of the nonce and the tag that sealing adds to a message.
const sealOverhead = 12 + 16

// errAuthentication means that the checksums match but the ciphertext is not authentic. No torn write
// causes that, so it is never repaired.
var errAuthentication = errors.New("authentication failed: the file was modified")

// dataKey encrypts the content of one segment or snapshot. The zero value stands for plaintext.
type dataKey struct {
	aead    cipher.AEAD
	wrapped []byte     // the key as it is stored in the file's header
	under   keyring.ID // the operator's key that unwraps it
}

// newDataKey returns a random key for a new file, or plaintext if keys is nil.
func newDataKey(keys *keyring.Keyring) (dataKey, error) {
	if keys == nil {
		return dataKey{}, nil
	}
	aead, wrapped, err := keys.NewDataKey()
	return dataKey{aead, wrapped, keys.Primary()}, err
}

// openDataKey unwraps the key of the file at path, which is nil for plaintext. The caller must have
// verified its checksum, or damage could pass for a missing key.
func openDataKey(keys *keyring.Keyring, wrapped []byte, path string) (dataKey, error) {
	if wrapped == nil {
		return dataKey{}, nil
	}
	id, err := keyring.KeyOf(bytes.NewReader(wrapped))
	if err != nil || id == "" {
		return dataKey{}, damaged(path, "invalid data key in header")
	}
	if err := CheckKey(keys, id, path); err != nil {
		return dataKey{}, err
	}
	aead, err := keys.OpenDataKey(wrapped)
	if err != nil {
		return dataKey{}, damaged(path, errAuthentication)
	}
	return dataKey{aead, wrapped, id}, nil
}

// overhead returns how many bytes the key adds to a message.
func (k *dataKey) overhead() uint64 {
	if k.aead == nil {
		return 0
	}
	return sealOverhead
}

// CheckKey returns an error that wraps ErrNoKey unless keys can decrypt the file at path, which
// needs the given key. An empty ID stands for plaintext.
func CheckKey(keys *keyring.Keyring, id keyring.ID, path string) error {
	switch {
	case id == "" || keys.Has(id):
		return nil
	case keys == nil:
		return &FileError{path, ErrNoKey, fmt.Sprintf("is encrypted with key %s; pass the file with that key as --encryption-key-file", id)}
	}
	return &FileError{path, ErrNoKey, fmt.Sprintf("is encrypted with key %s, which is not in the --encryption-key-file that starts with key %s; add it to that file", id, keys.Primary())}
}

// HoldsEntries reports whether name is that of a segment, a snapshot or a bolt log, which may be
// unfinished or about to be deleted.
func HoldsEntries(name string) bool {
	name = strings.TrimSuffix(name, tmpSuffix)
	return strings.HasSuffix(name, segmentExt) || strings.HasSuffix(name, snapshotSuffix) || name == Bolt.Name()
}

// KeyOfFile returns the key that a file for which HoldsEntries is true needs, or "" if it is not
// encrypted. It reads only the header, and fails if that is incomplete or corrupt.
func KeyOfFile(f *os.File) (keyring.ID, error) {
	var wrapped []byte
	var err error
	switch filepath.Ext(strings.TrimSuffix(f.Name(), tmpSuffix)) {
	case segmentExt:
		_, wrapped, err = readSegmentHeader(f, f.Name())
	case snapshotSuffix:
		r := snapshotReader{file: f}
		_, err = r.readHeader(maxHeaderSize)
		wrapped = r.head.Key
	}
	if err != nil || wrapped == nil {
		return "", err
	}
	return keyring.KeyOf(bytes.NewReader(wrapped))
}
