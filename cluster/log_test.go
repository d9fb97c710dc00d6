package cluster

import (
	"bytes"
	"flag"
	"io"
	"os"
	"sync"
	"testing"
)

// logTail keeps the last lines of a node's log.
type logTail struct {
	limit int
	mu    sync.Mutex
	lines [][]byte // guarded by mu
}

// keepLog returns the writer for a node's log. If the test fails, it prints the end of
// the log; with -v, it prints everything at once.
func keepLog(t testing.TB, id string) io.Writer {
	if printsLogs() {
		return os.Stderr
	}
	return keepLines(t, id, 30)
}

// printsLogs reports whether the tests run with -v. Unlike testing.Verbose, it is false for -json, which make test uses.
func printsLogs() bool { return flag.Lookup("test.v").Value.String() == "true" }

// keepLines returns a writer whose last lines are printed if the test fails.
func keepLines(t testing.TB, id string, limit int) io.Writer {
	l := &logTail{limit: limit}
	t.Cleanup(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if t.Failed() && len(l.lines) > 0 {
			t.Logf("the end of %s's log:\n%s", id, bytes.Join(l.lines, nil))
		}
	})
	return l
}

// Write takes one line, as slog's handlers write them.
func (l *logTail) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, bytes.Clone(line))
	l.lines = l.lines[max(0, len(l.lines)-l.limit):]
	return len(line), nil
}
