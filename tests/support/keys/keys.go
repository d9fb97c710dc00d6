// Package keys makes encryption keys for tests, and searches files for plaintext.
package keys

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/cluster/keyring"
)

// Key is the text of a key file with one key.
type Key []byte

// New returns a random key.
func New(tb testing.TB) Key {
	tb.Helper()
	text, _, err := keyring.Generate()
	if err != nil {
		tb.Fatal(err)
	}
	return text
}

// ID returns the key's fingerprint.
func (k Key) ID() string { return string(Ring(k).Primary()) }

// Ring returns a keyring of the given keys, or nil if there are none.
func Ring(keys ...Key) *keyring.Keyring {
	ring, _ := keyring.Parse(join(keys)) // fails only without keys
	return ring
}

// File writes a key file and returns its path.
func File(tb testing.TB, keys ...Key) string {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "keys")
	if err := os.WriteFile(path, join(keys), 0o600); err != nil {
		tb.Fatal(err)
	}
	return path
}

func join(keys []Key) (text []byte) {
	for _, k := range keys {
		text = append(text, k...)
	}
	return text
}

// FilesWith returns the files under dir that contain text. Files may disappear during the search.
func FilesWith(tb testing.TB, dir, text string) (paths []string) {
	tb.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		if bytes.Contains(content, []byte(text)) {
			paths = append(paths, path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	if err != nil {
		tb.Fatal(err)
	}
	return paths
}
