package store

import (
	"bytes"
	"context"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func begin(ctx context.Context, t *testing.T, s Store, name string, content []byte) File {
	t.Helper()
	f, err := s.Create(ctx, name, 0)
	must(t, err)
	_, err = f.Write(content)
	must(t, err)
	return f
}

func want(t *testing.T, s Store, content []byte, names ...string) {
	t.Helper()
	got, err := s.List(t.Context(), "a")
	if slices.Sort(got); err != nil || !slices.Equal(got, names) {
		t.Fatalf("the files are %q, %v; want %q", got, err, names)
	}
	in, size, err := s.Open(t.Context(), "a")
	must(t, err)
	defer in.Close()
	if read, err := io.ReadAll(in); err != nil || !bytes.Equal(read, content) || size != int64(len(content)) {
		t.Fatalf("%d of %d bytes were read, %v; want these %d", len(read), size, err, len(content))
	}
}

func TestLaterWriterWins(t *testing.T) {
	d := Dir{Path: t.TempDir()}
	first, second := begin(t.Context(), t, d, "a", []byte("1")), begin(t.Context(), t, d, "a", []byte("2"))
	if first.Commit() == nil {
		t.Error("the first has committed the other's file")
	}
	first.Abort()
	must(t, second.Commit())
	want(t, d, []byte("2"), "a")
	if info, _ := os.Stat(d.Location("a")); info.Mode().Perm() != 0o600 {
		t.Errorf("the mode is %v", info.Mode())
	}
}

func TestReserveStaysFree(t *testing.T) {
	f, err := Dir{Path: t.TempDir(), Reserve: func(int64) int64 { return math.MaxInt64 }}.Create(t.Context(), "a", 0)
	must(t, err)
	defer f.Abort()
	if _, err := f.Write([]byte("x")); err == nil || !strings.Contains(err.Error(), "must stay free") {
		t.Errorf("got %v", err)
	}
}
