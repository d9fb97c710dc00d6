package service

import (
	"io"
	"os"
	"path/filepath"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

// Append is like Write for complete lines, but syncs them. After an error it removes them again, so the caller can retry.
// A line that a crash has cut short is terminated first.
func (l *LogFile) Append(lines []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.followLocked()
	if !l.info.Mode().IsRegular() {
		return l.stream.write(l.file, lines)
	}
	if l.synced != l.file {
		_ = atomicfile.SyncDir(filepath.Dir(l.path)) // the directory need not be readable
		if last := l.tailLocked(1); len(last) == 1 && last[0] != '\n' {
			lines = append([]byte("\n"), lines...)
		}
	}
	n, err := l.file.Write(lines)
	if err == nil {
		err = l.file.Sync()
	}
	if l.synced = l.file; err != nil {
		if info, statErr := l.file.Stat(); statErr == nil && n > 0 {
			_ = l.file.Truncate(info.Size() - int64(n)) // fails for an append-only file
		}
		l.synced = nil
	}
	return err
}

// Tail returns up to n of the file's last bytes, or nil if they cannot be read.
func (l *LogFile) Tail(n int64) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tailLocked(n)
}

func (l *LogFile) tailLocked(n int64) []byte {
	info, err := l.file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	f, err := os.Open(l.path)
	if err != nil {
		return nil
	}
	defer f.Close()
	tail := make([]byte, min(n, info.Size()))
	if _, err := f.ReadAt(tail, info.Size()-int64(len(tail))); err != nil {
		return nil
	}
	return tail
}

// A LogStream has LogFile's Append and Tail for a pipe or terminal. It is not safe for concurrent use.
type LogStream struct {
	Writer io.Writer
	stream resumer
}

// Append writes lines. After an error, the caller must retry with the same lines.
func (s *LogStream) Append(lines []byte) error { return s.stream.write(s.Writer, lines) }

// Tail returns nil.
func (*LogStream) Tail(int64) []byte { return nil }

// A resumer continues a write where the failed attempts have stopped.
type resumer struct{ written int }

func (r *resumer) write(w io.Writer, b []byte) error {
	n, err := w.Write(b[min(r.written, len(b)):])
	if r.written += n; err == nil {
		r.written = 0
	}
	return err
}
