package redisfiles

import (
	"context"
	"crypto/sha256"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/raftkv/raftkv/cluster/sys/uring"
	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/store"
)

// Replace replaces the RDB file, unless skipDump is set, and the AOF if there is one, with the RDB
// data that write produces. It never replaces another server's file.
func (s *Set) Replace(ctx context.Context, skipDump bool, write func(io.Writer) error) error {
	if _, err := uring.Isolated(s.scanOwn); err != nil {
		return err
	}
	paths, sum := s.outputs(skipDump), sha256.New()
	outs, writers := make([]store.File, len(paths)), []io.Writer{sum}
	for i, path := range paths {
		out, err := store.Dir{Path: filepath.Dir(path), Reserve: s.Reserve}.Create(ctx, filepath.Base(path), 0)
		if err != nil {
			return err
		}
		defer out.Abort()
		outs[i], writers = out, append(writers, out)
	}
	if err := agefile.Write(io.MultiWriter(writers...), s.Keys, write); err != nil {
		return err
	}
	if s.AppendOnly {
		if _, err := io.WriteString(outs[0], guard); err != nil {
			return err
		}
	}
	fingerprint, header := fingerprintOf(sum), agefile.Header{Encrypted: s.Keys != nil, Key: s.Keys.Primary()}
	if err := s.recordOwn(fingerprint); err != nil { // first, so that a crash leaves no file unaccounted for
		return err
	}
	for i, path := range paths {
		uring.Isolate(func() { s.imitate(path + store.Unfinished) })
		info, err := uring.Isolated(func() (os.FileInfo, error) { return os.Stat(path + store.Unfinished) })
		if err == nil {
			err = s.step(outs[i].Commit)
		}
		if err != nil {
			return err
		}
		s.known[path] = &file{path: path, info: info, guarded: path == s.single(), header: header, fingerprint: fingerprint}
	}
	return s.recordOwn() // an older file that is copied back is a change
}

// Intact reports whether the files that Replace writes all exist and have the same data.
func (s *Set) Intact() bool {
	l, err := uring.Isolated(s.scanOwn)
	return err == nil && l.dump != nil && (!s.AppendOnly || l.single != nil && l.single.fingerprint == l.dump.fingerprint)
}

// IsPublic reports whether any user of the machine may read the files.
func (s *Set) IsPublic() bool { return s.model != nil && s.model.Mode().Perm()&0o004 != 0 }

// outputs returns the paths that Replace writes. An AOF comes first.
func (s *Set) outputs(skipDump bool) (paths []string) {
	if s.AppendOnly {
		paths = append(paths, s.single())
	}
	if !skipDump {
		paths = append(paths, s.Dump())
	}
	return paths
}

// recordOwn records the files that exist, and those with the given fingerprints, as the node's.
func (s *Set) recordOwn(more ...string) (err error) {
	uring.Isolate(func() {
		var l listing
		if l, err = s.scanOwn(); err == nil {
			s.record.Own = slices.Concat(fingerprints(present(append(l.aofData(), l.dump)...)), more)
			err = s.writeRecord()
		}
	})
	return err
}

// removeUnfinished frees the space of a save that a crash has interrupted.
func (s *Set) removeUnfinished() {
	for _, path := range s.outputs(false) {
		_ = os.Remove(path + store.Unfinished) // the next Replace tries again
	}
}
