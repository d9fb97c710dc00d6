package backup

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup/store"
)

var (
	quiet = slog.New(slog.DiscardHandler)
	noon  = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
)

// leader is a Cluster whose barriers return err.
type leader struct{ err error }

func (l *leader) FollowerBarrier(context.Context) (int64, error) { return noon.UnixMilli(), l.err }
func (l *leader) Tick(context.Context, int64) error              { return nil }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newSource(t *testing.T) (*Source, *leader) {
	m, err := fsm.Bootstrap("c1", system.Member{ID: "a"})
	must(t, err)
	l := &leader{}
	return NewSource(m, l), l
}

func TestOnlySaveWorksWithoutLeader(t *testing.T) {
	s, l := newSource(t)
	l.err = api.ErrNoLeader
	for range MaxConcurrent + 1 {
		if _, err := s.Take(t.Context(), Options{}); !errors.Is(err, api.ErrNoLeader) {
			t.Fatalf("got %v", err)
		}
	}
	must(t, s.Save(t.Context(), t.TempDir(), "dump.rdb", quiet))
	s.Machine = fsm.New() // state not loaded yet
	if err := s.Save(t.Context(), t.TempDir(), "dump.rdb", quiet); !errors.Is(err, api.ErrNoLeader) {
		t.Errorf("without a state: %v", err)
	}
}

func TestConcurrencyLimit(t *testing.T) {
	s, _ := newSource(t)
	var last *Backup
	for range MaxConcurrent {
		b, err := s.Take(t.Context(), Options{})
		must(t, err)
		if last = b; !b.Time.Equal(noon) {
			t.Errorf("the time is %v, not that of the barrier", b.Time)
		}
	}
	if _, err := s.Take(t.Context(), Options{}); err != ErrBusy {
		t.Errorf("one more: %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if err := s.Save(ctx, t.TempDir(), "dump.rdb", quiet); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Save has not waited: %v", err)
	}
	last.Release()
	last.Release()
	must(t, s.Save(t.Context(), t.TempDir(), "dump.rdb", quiet))
}

func TestEmptyLogUsesWallClock(t *testing.T) {
	start := time.Now().Truncate(time.Second)
	b, err := NewSource(fsm.New(), &leader{}).Take(t.Context(), Options{})
	must(t, err)
	if b.Time.Before(start) || b.Time.After(time.Now()) {
		t.Errorf("the time is %v", b.Time)
	}
}

func TestIdleness(t *testing.T) {
	index, now := uint64(0), noon
	idle := idleness(func() uint64 { return index }, func() time.Time { return now })
	for entries, want := range map[uint64]float64{0: 1, busyRate / 2: 0.5, 10 * busyRate: 0} {
		index, now = index+entries, now.Add(time.Second)
		if got := idle(); got != want {
			t.Errorf("%d entries a second: %v, want %v", entries, got, want)
		}
	}
}

// newSchedule returns the Schedule of one member. Members a, b and c are alive.
func newSchedule(t *testing.T, id, dir string) (*Schedule, *leader) {
	source, l := newSource(t)
	return &Schedule{
		Source: source, Store: store.Dir{Path: dir}, Every: time.Hour, Keep: 2, NodeID: id, Log: quiet,
		Wall: func() time.Time { return noon.Add(time.Minute) },
		Members: func() (all []api.MemberStatus) {
			for _, id := range []string{"a", "b", "c", "dead"} {
				all = append(all, api.MemberStatus{Member: system.Member{ID: id}, Alive: id != "dead"})
			}
			return all
		},
	}, l
}

// expand converts abbreviations such as "1200-a" (time of day and node) to file names.
func expand(short ...string) (names []string) {
	for _, s := range short {
		if s[0] <= '9' {
			node, rest, _ := strings.Cut(s[5:], ".")
			s = strings.TrimSuffix("raftkv-c1-20300102T"+s[:4]+"00Z-"+node+".rdb."+rest, ".")
		}
		names = append(names, s)
	}
	slices.Sort(names)
	return names
}

func TestScheduleTry(t *testing.T) {
	const foreign = "raftkv-c2-20200101T000000Z-a.rdb notes.txt raftkv-c1-keep.rdb 0100-a.gz"
	for _, tt := range []struct {
		name, before, after string
		cutOff, has         bool
	}{
		{name: "the first", after: "1201-a", has: true},
		{name: "the period has one", before: "0900-a 1000-a 1200-b", after: "0900-a 1000-a 1200-b", has: true},
		{name: "another is at work", before: "1200-b.part", after: "1200-b.part"},
		{name: "it has died", before: "1200-dead.part", after: "1201-a", has: true},
		{name: "this node has died", before: "1200-a.part", after: "1201-a", has: true},
		{name: "another is late", before: "1100-b.part", after: "1100-b.part 1201-a", has: true},
		{name: "only ours go", before: "0900-b 1000-c 1100-b " + foreign, after: "1100-b 1201-a " + foreign, has: true},
		{name: "a clock was wrong", before: "1000-b 1100-b 2200-b 2300-b", after: "1100-b 1201-a 2200-b 2300-b", has: true},
		{name: "a failure removes nothing", before: "0900-b 1000-c 1100-b 1200-dead.part", after: "0900-b 1000-c 1100-b 1200-dead.part", cutOff: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			for _, name := range expand(strings.Fields(tt.before)...) {
				must(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
			}
			s, l := newSchedule(t, "a", dir)
			if tt.cutOff {
				l.err = api.ErrNoLeader
			}
			has, err := s.backUpIfDue(t.Context(), s.Wall())
			got, _ := s.Store.List(t.Context(), "")
			if want := expand(strings.Fields(tt.after)...); has != tt.has || err != l.err || !slices.Equal(got, want) {
				t.Errorf("%v, %v, and %q; want %v and %q", has, err, got, tt.has, want)
			}
			if last := s.Status().Last; has && last/3600 != noon.Unix()/3600 {
				t.Errorf("the last backup is said to be of %v", time.Unix(last, 0).UTC())
			}
		})
	}
}

// barrierStore blocks Create until all nodes have called it.
type barrierStore struct {
	store.Store
	all *sync.WaitGroup
}

func (s barrierStore) Create(ctx context.Context, name string, size int64) (store.File, error) {
	s.all.Done()
	s.all.Wait()
	return s.Store.Create(ctx, name, size)
}

func TestConcurrentStartsMakeAtMostOneBackup(t *testing.T) {
	dir := t.TempDir()
	var all, tries sync.WaitGroup
	all.Add(3)
	for _, id := range []string{"a", "b", "c"} {
		s, _ := newSchedule(t, id, dir)
		s.Store, s.Keep = barrierStore{s.Store, &all}, 0
		tries.Go(func() {
			if _, err := s.backUpIfDue(t.Context(), s.Wall()); err != nil {
				t.Error(err)
			}
		})
	}
	tries.Wait()
	if files, _ := os.ReadDir(dir); len(files) > 1 {
		t.Errorf("there are %v", files)
	}
}

// staleListStore returns a fixed listing from before any removal.
type staleListStore struct {
	store.Store
	names []string
}

func (s staleListStore) List(context.Context, string) ([]string, error) { return s.names, nil }

func TestConcurrentPruneKeepsNewest(t *testing.T) {
	dir, names := t.TempDir(), expand("1100-a", "1200-b")
	for _, name := range names {
		must(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	for i, id := range []string{"a", "b"} {
		s, _ := newSchedule(t, id, dir)
		s.Store, s.Keep = staleListStore{s.Store, names}, 1
		must(t, s.prune(t.Context(), names[i]))
	}
	if left, _ := (store.Dir{Path: dir}).List(t.Context(), ""); !slices.Equal(left, names[1:]) {
		t.Errorf("there are %q", left)
	}
}

func TestNoPlaintextBackupFollowsAnEncryptedOne(t *testing.T) {
	keys, err := keyring.Ephemeral()
	must(t, err)
	dir := t.TempDir()
	withKey, _ := newSchedule(t, "a", dir)
	withKey.Source.Keys = keys
	without, _ := newSchedule(t, "b", dir)
	for hour, s := range []*Schedule{without, withKey} {
		_, err := s.backUpIfDue(t.Context(), noon.Add(time.Duration(hour)*time.Hour))
		must(t, err)
	}
	if exists, err := without.backUpIfDue(t.Context(), noon.Add(time.Hour)); !exists || err != nil {
		t.Errorf("in the period of the encrypted backup: got %v, %v", exists, err)
	}
	if exists, err := without.backUpIfDue(t.Context(), noon.Add(2*time.Hour)); exists || err == nil || !strings.Contains(err.Error(), string(keys.Primary())) {
		t.Errorf("in the next period: got %v, %v", exists, err)
	}
}
