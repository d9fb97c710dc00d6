package service

import (
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestAppend(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit")
	if err := os.WriteFile(path, []byte("a\ntorn"), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := OpenLog(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Append([]byte("b\n")); err != nil || string(l.Tail(7)) != "torn\nb\n" {
		t.Errorf("got %q, %v; want the torn line terminated", l.Tail(100), err)
	}
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	if err := l.Append([]byte("c\n")); err != nil || string(l.Tail(100)) != "c\n" {
		t.Errorf("got %q, %v; want a new file", l.Tail(100), err)
	}
}

// trickle accepts one byte per call.
type trickle struct{ data []byte }

func (w *trickle) Write(b []byte) (int, error) {
	if w.data = append(w.data, b[0]); len(b) > 1 {
		return 1, io.ErrShortWrite
	}
	return 1, nil
}

func TestStreamResumesAfterAnError(t *testing.T) {
	w := new(trickle)
	s := &LogStream{Writer: w}
	for _, line := range []string{"ab\n", "cd\n"} {
		for s.Append([]byte(line)) != nil {
		}
	}
	if got, want := string(w.data), "ab\ncd\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
