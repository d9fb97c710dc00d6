package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/raftkv/raftkv/server/backup/store"
)

func TestVerifyAll(t *testing.T) {
	for files, want := range map[string]string{
		"b2 2-5 5-9":            "0 damaged; 2-9",
		"b2< 2-5 5-9":           "1 damaged;",
		"b2! 2-5 b5 5-9":        "1 damaged; 5-9 gap 2-5",
		"2-5 b5 5-9":            "0 damaged; 5-9 gap 2-5",
		"b2 2-5 b5! 5-9":        "1 damaged; 2-9",
		"b2 2-4 4-7! b7 7-9":    "1 damaged; 2-4 7-9 gap 4-7",
		"b1 b2 2-7! 2-4 4-9 h9": "1 damaged; 1-1 2-9",
	} {
		c := newHistory(t).write(files)
		damaged, err := c.VerifyAll(t.Context(), func(_, _ int) {})
		got := fmt.Sprint(len(damaged), " damaged;")
		for _, r := range c.Ranges() {
			got += fmt.Sprintf(" %d-%d", r.From.Index, r.To.Index)
		}
		for _, g := range c.Gaps(Point{Index: 2}) {
			got += fmt.Sprintf(" gap %d-%d", g.From.Index, g.To.Index)
		}
		if err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", files, got, err, want)
		}
	}
}

// failingStore fails near the end of the files whose name contains a text.
type failingStore struct {
	store.Store
	text string
}

func (s failingStore) Open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	in, size, err := s.Store.Open(ctx, name)
	if err != nil || !strings.Contains(name, s.text) {
		return in, size, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(io.LimitReader(in, size-9), iotest.ErrReader(errors.New("connection reset"))), in}, size, nil
}

func TestReadErrorIsNotDamage(t *testing.T) {
	for _, text := range []string{".base-", ".log-"} {
		c := newHistory(t).write("b2 2-5")
		c.Store = failingStore{c.Store, text}
		if got := counter(t, c, Target{}); !strings.Contains(got, "connection reset") || strings.Contains(got, "--until") || strings.Contains(got, "damaged") {
			t.Errorf("%s: got %s", text, got)
		}
		if damaged, err := c.VerifyAll(t.Context(), func(_, _ int) {}); err == nil || damaged != nil {
			t.Errorf("%s: got %v, %v", text, damaged, err)
		}
	}
}
