package redisfiles

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/server/backup/agefile"
)

// originalPrefix starts the name of a directory into which Claim sets files aside.
const originalPrefix = "redis-original-"

// HasOtherKey reports whether a file that Replace writes is not encrypted as Replace would do it.
func (s *Set) HasOtherKey() bool {
	l, _ := s.scan() // Replace reports the error
	return slices.ContainsFunc(present(l.dump, l.single), func(f *file) bool {
		return f.size() > 0 && f.header.Key != s.Keys.Primary() && s.Replaces(f.path)
	})
}

// Replaces reports whether Replace writes the file.
func (s *Set) Replaces(path string) bool { return slices.Contains(s.outputs(false), path) }

// IsEncrypted reports whether a file is known to be an age file.
func IsEncrypted(path string) bool {
	in, err := os.Open(path)
	if err != nil {
		return false
	}
	defer in.Close()
	h, _ := agefile.ReadHeader(in) // an unreadable file counts as plaintext
	return h.Encrypted
}

// CheckEncryptedAOF returns an error if path is an encrypted file that ends in the guard, which decryption
// would take for damage. It leaves all other errors to the reader of the file.
func CheckEncryptedAOF(path string) error {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || !IsEncrypted(path) {
		return nil
	}
	in, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer in.Close()
	if endsInGuard(in, info.Size()) {
		return fmt.Errorf("%s: %s", path, guardText)
	}
	return nil
}

// DataFiles returns the RDB and AOF files that hold data, including those that were set aside.
func (l Layout) DataFiles() ([]string, error) {
	paths, err := l.aofParts()
	if err != nil {
		return nil, err
	}
	paths = append(paths, l.Dump(), l.single())
	entries, err := os.ReadDir(filepath.Clean(l.Dir))
	for _, e := range entries {
		if err == nil && strings.HasPrefix(e.Name(), originalPrefix) {
			err = filepath.WalkDir(filepath.Join(l.Dir, e.Name()), func(path string, d fs.DirEntry, err error) error {
				if err == nil && !d.IsDir() && filepath.Ext(path) != ".manifest" {
					paths = append(paths, path)
				}
				return err
			})
		}
	}
	return slices.DeleteFunc(paths, func(path string) bool { return !hasContent(path) || isOnlyGuard(path) }), err
}

func isOnlyGuard(path string) bool {
	if info, err := os.Stat(path); err != nil || info.Size() != int64(len(guard)) {
		return false
	}
	text, _ := os.ReadFile(path) // an unreadable file may hold data
	return string(text) == guard
}
