package fsm

import (
	"bytes"
	"errors"
	"io"
	"runtime"
	"testing"
	"weak"

	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
)

func TestReloadFreesTheOldStateFirst(t *testing.T) {
	r, other := newRig(t), newRig(t)
	r.m.EnableBacklog(1 << 20)
	r.do("SET k old", "PFADD h a", "HSET c f v")
	r.do("EVAL return(redis.call('GET','k')) 0")
	if _, err := r.read(r.now, "PFCOUNT h"); err != nil {
		t.Fatal(err)
	}
	other.index = 50
	other.do("SET k new")
	replaced := 0
	r.m.Listen(func(events []Event) { replaced += len(events) })
	old, before := weak.Make(r.m.keys), r.m.Applied()
	err := r.m.Reload(func() (*Machine, error) {
		runtime.GC()
		runtime.GC()
		if old.Value() != nil {
			t.Error("the old keyspace is still referenced")
		}
		if r.m.mu.TryRLock() {
			t.Fatal("a reader could see the empty state")
		}
		if got := r.m.Applied(); got != before {
			t.Errorf("position while loading = %v, want %v", got, before)
		}
		fresh := New()
		return fresh, fresh.Restore(bytes.NewReader(stream(t, other.m)))
	})
	if err != nil || r.m.Digest() != other.m.Digest() || replaced != 1 {
		t.Errorf("error %v, %d events; want the other state and one event", err, replaced)
	}
}

func TestFailedReloadServesNothing(t *testing.T) {
	r := newRig(t)
	r.do("SET k v")
	if err := r.m.Reload(func() (*Machine, error) { return nil, io.ErrUnexpectedEOF }); err == nil || r.m.mu.TryRLock() {
		t.Errorf("error %v; want an error and a Machine that stays locked", err)
	}
}

func TestRevokeSnapshots(t *testing.T) {
	r := newRig(t)
	r.do("SET k v")
	s := r.m.Snapshot()
	file, err := s.RDB(rdbfile.Options{Content: rdbfile.All})
	if err != nil {
		t.Fatal(err)
	}
	if open := r.m.RevokeSnapshots(); open != 1 {
		t.Errorf("%d open snapshots, want 1", open)
	}
	for name, write := range map[string]func(io.Writer) (int64, error){"snapshot": s.WriteTo, "validated": s.WriteValidated, "RDB": file.WriteTo} {
		if _, err := write(io.Discard); !errors.Is(err, ErrRevoked) {
			t.Errorf("%s: got %v, want ErrRevoked", name, err)
		}
	}
	s.Release()
	s.Release()
	if open := r.m.RevokeSnapshots(); open != 0 {
		t.Errorf("%d open snapshots after Release, want 0", open)
	}
	stream(t, r.m) // later snapshots are unaffected
}
