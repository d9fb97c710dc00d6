package redisfiles

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/raftkv/raftkv/server/backup/agefile"
)

const guardText = "RaftKV has newer writes than this file: start RaftKV here, and stop it cleanly as the only node"

// guard ends the AOF while the node may have newer writes. Redis takes it for an unknown command,
// prints it and exits.
var guard = fmt.Sprintf("*1\r\n$%d\r\n%s\r\n", len(guardText), guardText)

// file describes one of Redis's files.
type file struct {
	path    string
	info    fs.FileInfo
	guarded bool
	header  agefile.Header
	// fingerprint identifies the content, without a guard. It survives a copy of the volume.
	fingerprint string
}

// size returns the size of f without a guard.
func (f *file) size() int64 {
	if f.guarded {
		return f.info.Size() - int64(len(guard))
	}
	return f.info.Size()
}

// listing holds the files that exist. Any field may be nil.
type listing struct {
	dump, single, manifest *file
	parts                  []*file
}

// aofData returns the files that hold an AOF's data. Redis creates an empty part whenever it starts.
func (l listing) aofData() []*file {
	return present(append(slices.DeleteFunc(slices.Clone(l.parts), func(f *file) bool { return f.info.Size() == 0 }), l.single)...)
}

func (l listing) all() []*file {
	return present(append([]*file{l.dump, l.single, l.manifest}, l.parts...)...)
}

func present(files ...*file) []*file {
	return slices.DeleteFunc(files, func(f *file) bool { return f == nil })
}

func fingerprints(files []*file) (all []string) {
	for _, f := range files {
		all = append(all, f.fingerprint)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// scan lists the files. With appendonly no, an AOF counts only if the node wrote it, because it may
// belong to another server in the same directory.
func (s *Set) scan() (l listing, err error) {
	examine := func(path string) (f *file) {
		if err == nil {
			f, err = s.examine(path)
		}
		return f
	}
	if hasContent(s.Dump()) {
		l.dump = examine(s.Dump())
	}
	if !s.AppendOnly {
		if s.record.HasAOF {
			if f := examine(s.single()); f != nil && s.owns(f) {
				l.single = f
			}
		}
		return l, err
	}
	parts, dirErr := s.aofParts()
	if dirErr != nil {
		return l, dirErr
	}
	l.single, l.manifest = examine(s.single()), examine(s.manifest())
	for _, path := range parts {
		l.parts = append(l.parts, present(examine(path))...)
	}
	return l, err
}

// examine returns nil if path does not exist. It reads a file again only if it has changed.
func (s *Set) examine(path string) (*file, error) {
	if !exists(path) {
		return nil, nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	} else if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	if f := s.known[path]; f != nil && os.SameFile(f.info, info) && f.info.Size() == info.Size() && f.info.ModTime().Equal(info.ModTime()) {
		return f, nil
	}
	in, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	f, sum := &file{path: path, info: info, guarded: endsInGuard(in, info.Size())}, sha256.New()
	f.header, _ = agefile.ReadHeader(in) // loading reports damage
	if _, err := io.Copy(sum, io.NewSectionReader(in, 0, f.size())); err != nil {
		return nil, err
	}
	f.fingerprint, s.known[path] = fingerprintOf(sum), f
	return f, nil
}

func endsInGuard(in io.ReaderAt, size int64) bool {
	tail := make([]byte, len(guard))
	_, _ = in.ReadAt(tail, size-int64(len(tail))) // a short file has no guard, and other errors recur when the file is read
	return string(tail) == guard
}

func fingerprintOf(sum hash.Hash) string { return hex.EncodeToString(sum.Sum(nil)) }

// owns reports whether the node has all data of f. A guard alone is no data.
func (s *Set) owns(f *file) bool {
	return f.guarded && f.size() == 0 || slices.Contains(s.record.Own, f.fingerprint)
}

// foreign returns the files that another server has written. Redis moves a single AOF into its
// directory even if it then fails to start, so a manifest around the node's file changes nothing.
func (s *Set) foreign(l listing) []*file {
	files := slices.DeleteFunc(present(append(l.aofData(), l.dump)...), s.owns)
	if l.manifest != nil && len(l.aofData()) == 0 {
		files = append(files, l.manifest) // an AOF without keys
	}
	return files
}
