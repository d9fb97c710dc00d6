package logstore

import (
	"bufio"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"go.uber.org/goleak"

	"github.com/raftkv/raftkv/tests/support/tier"
)

// eachKind runs a test with a new log of each kind, each in its own directory.
func eachKind(t *testing.T, test func(t *testing.T, k Kind, dir string, s Store)) {
	t.Helper()
	for _, k := range Kinds {
		t.Run(string(k), func(t *testing.T) {
			dir := t.TempDir()
			s, err := k.Create(dir, uuid)
			check(t, err)
			test(t, k, dir, s)
		})
	}
}

func reopen(t *testing.T, k Kind, dir string, s Store) Store {
	t.Helper()
	check(t, s.Close())
	s, err := k.Open(dir, uuid)
	check(t, err)
	return s
}

func modelOf(logs ...*raft.Log) *model {
	m := &model{}
	if len(logs) > 0 {
		m.store(logs)
	}
	return m
}

func checkModel(t *testing.T, s Store, m *model) {
	t.Helper()
	if err := m.differs(s); err != nil {
		t.Fatal(err)
	}
}

// InstallSnapshot leaves a gap in the log. A log that starts too far after the snapshot is corrupt.
func TestStoreAfterGap(t *testing.T) {
	eachKind(t, func(t *testing.T, k Kind, dir string, s Store) {
		check(t, s.StoreLogs(testEntries(1, 10)))
		check(t, s.StoreLogs(testEntries(101, 110)))
		for range 2 {
			check(t, s.Verify(100))
			if err := s.Verify(50); !errors.Is(err, ErrDamaged) {
				t.Errorf("Verify(50): %v, want ErrDamaged", err)
			}
			for i := uint64(101); i <= 110; i++ {
				var got raft.Log
				if err := s.GetLog(i, &got); err != nil || !reflect.DeepEqual(&got, testEntry(i)) {
					t.Errorf("entry %d: %+v, %v", i, got, err)
				}
			}
			s = reopen(t, k, dir, s)
		}
		check(t, s.Close())
	})
}

func TestStoreIsCreatedOnce(t *testing.T) {
	eachKind(t, func(t *testing.T, k Kind, dir string, s Store) {
		check(t, s.Close())
		if _, err := k.Open(dir, "another"); !errors.Is(err, ErrForeign) {
			t.Errorf("another cluster's: %v", err)
		}
		s, err := k.Create(dir, "another")
		if err != nil {
			t.Fatalf("over an empty one: %v", err)
		}
		check(t, s.StoreLogs(testEntries(1, 2)))
		check(t, s.Close())
		if _, err := k.Create(dir, uuid); !errors.Is(err, ErrHasState) {
			t.Errorf("over one with entries: %v, want ErrHasState", err)
		}
		check(t, k.Remove(dir))
		if _, err := k.Open(dir, uuid); !errors.Is(err, ErrMissing) {
			t.Errorf("once removed: %v, want ErrMissing", err)
		}
		check(t, os.WriteFile(k.Path(dir), []byte("text"), 0o600))
		_, err = k.Open(dir, uuid)
		if err == nil {
			t.Error("a text file was opened")
		}
		checkOneLine(t, err, k.Path(dir))
	})
}

func TestSegmentsInUse(t *testing.T) {
	dir := t.TempDir()
	s, err := Segmented.Create(dir, uuid)
	check(t, err)
	check(t, s.Close())
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), holdSegmentsEnv+"="+dir)
	in, err := child.StdinPipe()
	check(t, err)
	out, err := child.StdoutPipe()
	check(t, err)
	check(t, child.Start())
	if line, _ := bufio.NewReader(out).ReadString('\n'); line != "held\n" {
		t.Fatalf("child: %q", line)
	}
	read := func(dir, uuid string, _ ...Option) (Store, error) { return Segmented.Read(dir, uuid) }
	for what, open := range map[string]func(string, string, ...Option) (Store, error){"open": Segmented.Open, "create": Segmented.Create, "read": read} {
		var err error
		synctest.Test(t, func(*testing.T) { _, err = open(dir, uuid) }) // it waits for lockTimeout
		if !errors.Is(err, ErrInUse) {
			t.Errorf("%s while another process holds it: %v, want ErrInUse", what, err)
		}
		checkOneLine(t, err, Segmented.Path(dir)+"/"+markerName)
	}
	check(t, in.Close())
	check(t, child.Wait())
	s, err = Segmented.Open(dir, uuid)
	check(t, err)
	check(t, s.Close())
}

// During concurrent appends and deletions, readers see each entry intact or not at all.
func TestStoreConcurrentReaders(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, k Kind, dir string, s Store) {
		var stop atomic.Bool
		var readers sync.WaitGroup
		for i := range 4 {
			readers.Go(func() {
				rnd := rand.New(rand.NewPCG(uint64(i), 1))
				for !stop.Load() {
					first, _ := s.FirstIndex()
					last, _ := s.LastIndex()
					if last == 0 {
						continue
					}
					index := first + rnd.Uint64N(last-first+2)
					var got raft.Log
					err := s.GetLog(index, &got)
					if errors.Is(err, raft.ErrLogNotFound) {
						continue
					}
					if err != nil || got.Index != index || string(got.Data[:6]) != "entry " {
						t.Errorf("entry %d: %+v, %v", index, got, err)
						return
					}
				}
			})
		}
		rnd := rand.New(rand.NewPCG(9, 9))
		next := uint64(1)
		for step := range tier.Size(30, 150) {
			logs := testEntries(next, next+uint64(rnd.IntN(40)))
			if step%30 == 7 { // fills segments, so that some are removed
				logs[0].Data = append(logs[0].Data, make([]byte, 6<<20)...)
			}
			check(t, s.StoreLogs(logs))
			next += uint64(len(logs))
			if step%5 == 4 {
				back := 1 + rnd.Uint64N(5)
				check(t, s.DeleteRange(next-back, next-1))
				next -= back
			}
			if step%10 == 9 {
				check(t, s.DeleteRange(1, next/2))
			}
		}
		stop.Store(true)
		readers.Wait()
		check(t, s.Close())
	})
}

// Neither Close nor a failed Open leaks goroutines.
func TestStoreLeavesNoGoroutine(t *testing.T) {
	before := goleak.IgnoreCurrent()
	eachKind(t, func(t *testing.T, k Kind, dir string, s Store) {
		check(t, s.StoreLogs(testEntries(1, 10)))
		check(t, s.Close())
		check(t, s.Close())
		_, err := k.Open(dir, "another")
		if err == nil {
			t.Error("another cluster's log was opened")
		}
	})
	goleak.VerifyNone(t, before)
}
