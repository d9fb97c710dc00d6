package spool

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open returns a Spools with a reserve of 1,000 bytes. free returns the free disk space.
func open(t *testing.T, free func() int64) (sp *Spools, files func() []string) {
	t.Helper()
	dir, err := datadir.Open(t.TempDir(), "n1")
	must(t, err)
	t.Cleanup(dir.Close)
	leftover := dir.File(strings.Replace(Pattern, "*", "crash", 1))
	must(t, os.WriteFile(leftover, nil, 0o600))
	available := func() (int64, error) { return free(), nil }
	sp, err = Open(Config{
		Node: "n1", Dir: dir, Free: available, Spare: available,
		Log: slog.New(slog.DiscardHandler), Ctx: t.Context(), Spawn: func(run func()) { go run() },
	})
	must(t, err)
	t.Cleanup(sp.Close)
	files = func() []string {
		t.Helper()
		found, err := filepath.Glob(dir.File(Pattern))
		must(t, err)
		return found
	}
	if left := files(); len(left) > 0 {
		t.Errorf("leftover files were not removed: %q", left)
	}
	return sp, files
}

// state returns a Machine with some data.
func state(t *testing.T) *fsm.Machine {
	t.Helper()
	m := fsm.New()
	set := entry.Proposal{Commands: []entry.Command{{Args: [][]byte{[]byte("SET"), []byte("k"), []byte(strings.Repeat("x", 3*MaxPart))}}}}
	m.Apply(fsm.Position{Index: 7, Term: 1}, &entry.Batch{Version: 1, Now: 1, Proposals: []entry.Proposal{set}}, nil)
	return m
}

// A copy read in parts arrives either intact or with an error.
func TestStateIsReadWhole(t *testing.T) {
	m := state(t)
	sp, files := open(t, func() int64 { return 1 << 40 })
	s := sp.Expect("n2", "nonce")
	sp.Capture("another", m.Snapshot)
	if s.Reached() {
		t.Error("spool reached by a different nonce")
	}
	sp.Capture("nonce", m.Snapshot)
	offer, err := s.Await(t.Context())
	must(t, err)
	if offer.From != "n1" || offer.Index != 7 || !s.Reached() {
		t.Errorf("offered: %+v, reached %v", offer, s.Reached())
	}
	if info, err := os.Stat(files()[0]); err != nil || info.Size() != offer.Size || info.Mode().Perm() != 0o600 {
		t.Errorf("the file: %v, %v, want %d bytes and mode 0600", info, err, offer.Size)
	}
	fetch := func(offset, size int64) ([]byte, error) { return sp.Read("nonce", offset, size) }
	copied := fsm.New()
	must(t, copied.Restore(offer.Reader(MaxPart, fetch)))
	if copied.Digest() != m.Digest() {
		t.Error("the copy differs")
	}
	for name, change := range map[string]func(*Offer){
		"another sum": func(o *Offer) { o.Sum = strings.Repeat("0", 64) },
		"cut off":     func(o *Offer) { o.Size /= 2 },
		"too long":    func(o *Offer) { o.Size++ },
	} {
		other := offer
		change(&other)
		if _, err := io.Copy(io.Discard, other.Reader(1000, fetch)); err == nil {
			t.Errorf("%s: damaged copy was accepted", name)
		}
	}
	for _, c := range []struct{ offset, size int64 }{{-1, 1}, {0, -1}, {0, MaxPart + 1}} {
		if _, err := fetch(c.offset, c.size); !errors.Is(err, ErrGone) {
			t.Errorf("%d bytes from %d on: %v, want a refusal", c.size, c.offset, err)
		}
	}
	sp.Drop("nonce")
	if _, err := fetch(0, 1); !errors.Is(err, ErrGone) || len(files()) > 0 {
		t.Errorf("dropped copy is still available: %v, %q", err, files())
	}
}

// Spooling must not consume the disk reserve.
func TestSpoolLeavesTheReserve(t *testing.T) {
	m := state(t)
	left := int64(2 * MaxPart)
	sp, files := open(t, func() int64 { left -= MaxPart; return left }) // simulate other writers
	must(t, sp.CheckSpace(MaxPart))
	s := sp.Expect("n2", "nonce")
	sp.Capture("nonce", m.Snapshot)
	if _, err := s.Await(t.Context()); !errors.Is(err, ErrNoSpace) {
		t.Errorf("disk fills during the write: got %v, want ErrNoSpace", err)
	}
	sp.Drop("nonce")
	if found := files(); len(found) > 0 {
		t.Errorf("leftover files: %q", found)
	}
}
