package service

import (
	"io/fs"
	"os"
	"sync"
)

// A LogFile appends to the file at a path. Like Redis, it needs no signal after rotation: a write
// that finds the file renamed or removed creates a new file. It is safe for concurrent use.
type LogFile struct {
	path string

	mu     sync.Mutex
	file   *os.File    // guarded by mu
	info   fs.FileInfo // of file; guarded by mu
	synced *os.File    // guarded by mu; file, once Append has checked its end and synced its directory
	stream resumer     // guarded by mu
}

// OpenLog opens or creates the file at path.
func OpenLog(path string) (*LogFile, error) {
	l := &LogFile{path: path}
	if err := l.reopen(); err != nil {
		return nil, err
	}
	return l, nil
}

// IsRootOnly reports whether only root can change the entries of dir, so that root can open a file
// there without following another user's link.
func IsRootOnly(dir string) bool {
	info, err := os.Lstat(dir)
	return err == nil && info.IsDir() && ownerOf(info) == 0 && info.Mode().Perm()&0o022 == 0
}

// Write implements io.Writer. While a new file cannot be created, it appends to the old file.
func (l *LogFile) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.followLocked()
	return l.file.Write(b)
}

// followLocked reopens the path if it no longer leads to the open file.
func (l *LogFile) followLocked() {
	if info, err := os.Stat(l.path); err != nil || !os.SameFile(info, l.info) {
		_ = l.reopen()
	}
}

func (l *LogFile) reopen() error {
	file, err := os.OpenFile(l.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err != nil {
		file.Close()
		return err
	}
	if l.file != nil {
		l.file.Close()
	}
	l.file, l.info = file, info
	return nil
}
