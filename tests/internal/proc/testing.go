package proc

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

// Timeout bounds waits for operations that take about a second on an idle machine. Only a failing test waits this long.
const Timeout = 3 * time.Minute

// Must fails the test immediately if err is not nil.
func Must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// EnvInt returns the integer value of an environment variable, or fallback if it is unset.
func EnvInt(tb testing.TB, name string, fallback int) int {
	tb.Helper()
	text := os.Getenv(name)
	if text == "" {
		return fallback
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		tb.Fatalf("%s=%q is not a number", name, text)
	}
	return n
}

// CopyDir copies a data directory and returns the path of the copy.
func CopyDir(tb testing.TB, dir string) string {
	tb.Helper()
	to := filepath.Join(tb.TempDir(), "copy")
	Must(tb, os.CopyFS(to, os.DirFS(dir)))
	return to
}

// Eventually calls check until it returns nil. If this takes longer than limit, the test fails
// with the last error.
func Eventually(tb testing.TB, limit time.Duration, what string, check func() error) {
	tb.Helper()
	if err := Poll(limit, check); err != nil {
		tb.Fatalf("%s: not within %s: %v", what, limit, err)
	}
}

// Poll calls check until it returns nil. If this takes longer than limit, Poll returns the
// last error. The pauses grow with the wait, so that polling does not add to the load of a busy machine.
func Poll(limit time.Duration, check func() error) error {
	const minPause, maxPause = 10 * time.Millisecond, 200 * time.Millisecond
	start, timeout := time.Now(), time.After(limit)
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-timeout:
			return err
		case <-time.After(min(minPause+time.Since(start)/10, maxPause)):
		}
	}
}

var errNotYet = errors.New("not yet")
