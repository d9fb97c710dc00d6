package redisfiles

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/cmd/internal/umask"
)

// step runs fn, which changes the directory atomically and durably.
func (s *Set) step(fn func() error) error {
	if s.crash != nil {
		if err := s.crash(); err != nil {
			return err
		}
	}
	return fn()
}

func (s *Set) write(path string, data []byte) error {
	return s.step(func() error {
		if err := atomicfile.Write(path, data); err != nil {
			return err
		}
		s.imitate(path)
		return nil
	})
}

// edit changes a file in place. The change must leave its fingerprint as it is.
func (s *Set) edit(path string, change func(*os.File) error) error {
	return s.step(func() error {
		out, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(change(out), out.Sync(), out.Close())
	})
}

func (s *Set) remove(path string) error {
	return s.step(func() error {
		if err := os.Remove(path); err != nil {
			return err
		}
		return atomicfile.SyncDir(filepath.Dir(path))
	})
}

// makeDirs creates the missing directories among paths, in order.
func (s *Set) makeDirs(paths ...string) error {
	for _, path := range paths {
		if exists(path) {
			continue
		}
		if err := s.step(func() error { return errors.Join(os.Mkdir(path, 0o700), atomicfile.SyncDir(filepath.Dir(path))) }); err != nil {
			return err
		}
	}
	return nil
}

// duplicate gives a file a second name, or copies it if the file system cannot.
func (s *Set) duplicate(from, to string) error {
	return s.step(func() error {
		in, err := os.Open(from)
		if err != nil {
			return err
		}
		defer in.Close()
		if info, err := os.Lstat(from); err == nil && info.Mode().IsRegular() && os.Link(from, to) == nil {
			return errors.Join(in.Sync(), atomicfile.SyncDir(filepath.Dir(to)))
		}
		out, err := os.OpenFile(to+atomicfile.TempSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
		if err != nil {
			return err
		}
		defer os.Remove(out.Name()) // after a failure
		_, err = io.Copy(out, in)
		if err = errors.Join(err, out.Sync(), out.Close()); err != nil {
			return err
		}
		s.imitate(out.Name())
		return atomicfile.Rename(out.Name(), to)
	})
}

// imitate gives a new file the mode and owner of Redis's, so that Redis and backup jobs can use it.
// As in Redis, the umask limits the mode. Only root can change the owner, and some file systems have neither.
func (s *Set) imitate(path string) {
	if s.model == nil {
		return
	}
	_ = umask.Chmod(path, s.model.Mode().Perm()|0o600)
	if owner, ok := s.model.Sys().(*syscall.Stat_t); ok && os.Chown(path, int(owner.Uid), int(owner.Gid)) != nil {
		_ = os.Chown(path, -1, int(owner.Gid))
	}
}
