package proc

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
)

// EncryptEnv, if not empty, runs the power loss tests with a KeyRotation.
const EncryptEnv = "RAFTKV_TEST_ENCRYPT"

// rotationKeys is prime and exceeds the size of a group, so that nodes that restart together get
// another key each time.
const rotationKeys = 11

// KeyRotation makes every start of a node a key rotation. All its files hold the same keys, so that
// nodes can read each other's backups, but each has another key first. A nil *KeyRotation means no
// encryption.
type KeyRotation struct {
	files []string
	next  atomic.Uint64
}

// NewKeyRotation writes key files to dir, with the binary's keygen command.
func NewKeyRotation(binary, dir string) (*KeyRotation, error) {
	r := new(KeyRotation)
	var keys [][]byte
	for i := range rotationKeys {
		path := filepath.Join(dir, fmt.Sprint("keys", i))
		if out, err := exec.Command(binary, "keygen", path).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("raftkv keygen: %w: %s", err, out)
		}
		key, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		r.files, keys = append(r.files, path), append(keys, key)
	}
	for i, path := range r.files {
		if err := os.WriteFile(path, bytes.Join(slices.Concat(keys[i:], keys[:i]), nil), 0o600); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// Flags returns the flags that name the next key file.
func (r *KeyRotation) Flags() []string {
	if r == nil {
		return nil
	}
	return []string{"--encryption-key-file", r.files[r.next.Add(1)%rotationKeys]}
}

// LogSize returns the size of a node's log output, which is 0 before the first start.
func LogSize(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// CheckRekeyed returns nil if a node's log output says, after the given offset, that the node's files
// need only its first key.
func CheckRekeyed(path string, from int64) error {
	text, err := os.ReadFile(path)
	if err == nil && !bytes.Contains(text[from:], []byte("are encrypted with the first key")) {
		err = errors.New(path + ": the node still has files that need an older key")
	}
	return err
}
