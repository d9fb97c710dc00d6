package keyspace

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
)

// The values are recorded from redis-server 7.2.4: what CONFIG SET takes, and what CONFIG GET
// answers then.
func TestClasses(t *testing.T) {
	for given, want := range map[string]string{
		"": "", "K": "K", "KEA": "AKE", "An": "A", "nAKEm": "AKEm", "mKE$g": "g$KEm", "g$lshzxetd": "A", "KEg$lshzxetdmn": "AKEm",
		"KEx": "xKE", "KEd": "dKE", "n": "n", "Knm": "nKm", "KEKE": "KE",
		// These are from Redis 8.8.
		"VITScomEKnAd": "AKEmSTIV", "dangt": "gtdan", "g$lshzxetda": "A", "VcoTh": "hocTV",
	} {
		c, ok := ParseClasses(given)
		if !ok || c.String() != want {
			t.Errorf("%q: got %q, %v; want %q", given, c, ok, want)
		}
		if c > ValidClassMask {
			t.Errorf("%q: %d is too large", given, c)
		}
	}
	for _, given := range []string{"q", "KE A", "KErA", "\x00"} {
		if c, ok := ParseClasses(given); ok {
			t.Errorf("%q: got %q, want an error", given, c)
		}
	}
}

// This test covers the expiry notifications, which the keyspace emits itself. Those of command
// handlers are tested in fsm/generic.
func TestExpiriesNotify(t *testing.T) {
	s := newSpace()
	var events Events
	s.SetNotifications(ValidClassMask, &events)
	want := func(what, want string) {
		t.Helper()
		var got []string
		events.Take(func(_ []Event, told []Notification) {
			for _, n := range told {
				got = append(got, n.Event+" "+string(n.Key))
			}
		})
		if g := strings.Join(got, ", "); g != want {
			t.Errorf("%s: got %q, want %q", what, g, want)
		}
	}
	set := func(key string, at int64) { s.Txn(0, 10, 0).SetString([]byte(key), nil, Deadline(at)) }
	set("a", 30)
	set("b", 20)
	set("c", -25) // wall-clock deadline
	set("later", 40)
	want("stored", "new a, new b, new c, new later")
	s.RemoveDue(30, 10)
	want("expired, in the order of their times", "expired b, expired c, expired a")
	s.Txn(0, 41, 0).SetString([]byte("later"), nil, 0)
	want("written again before its removal", "expired later, new later")
	set("gone", 20)
	s.Txn(0, 21, 0).Delete([]byte("gone"))
	want("deleted before its removal", "new gone")
	s.RemoveDue(21, 10)
	want("deleted and removed", "expired gone")
	s.SetNotifications(ValidClassMask&^(ByKey|ByEvent|SubkeyChannels), &events)
	set("x", 0)
	want("nobody could get it", "")
}

// From cluster version 5 on, SWAPDB changes only keys that one of the databases has.
func TestSwapIsPrecise(t *testing.T) {
	const now = 1000
	set := func(db int, key string, at Deadline) func(*Space) {
		return func(s *Space) { s.Txn(db, 1, 0).SetString([]byte(key), nil, at) }
	}
	remove := func(db int, key string) func(*Space) {
		return func(s *Space) { s.Txn(db, now, 0).Delete([]byte(key)) }
	}
	swap := func(s *Space) {
		t := s.Txn(3, now, 0)
		t.ClusterVersion = feature.PreciseSwap
		t.SwapDB(0, 1)
	}
	many := func(s *Space) {
		for i := range buckets + 1 {
			s.Txn(1, 1, 0).SetString([]byte{byte(i), byte(i >> 8), 'm'}, nil, 0)
		}
	}
	for _, tt := range []struct {
		name           string
		before, change []func(*Space)
		changed        bool
	}{
		{"in neither", []func(*Space){set(0, "o", 0), set(1, "p", 0)}, []func(*Space){swap}, false},
		{"in neither, twice", []func(*Space){set(0, "o", 0), set(1, "p", 0)}, []func(*Space){swap, swap}, false},
		{"in neither, and flushed", []func(*Space){set(0, "o", 0)}, []func(*Space){swap, func(s *Space) { s.Txn(0, now, 0).FlushAll() }}, false},
		{"goes", []func(*Space){set(0, "k", 0)}, []func(*Space){swap}, true},
		{"goes and comes back", []func(*Space){set(0, "k", 0)}, []func(*Space){swap, swap}, true},
		{"comes", []func(*Space){set(1, "k", 0)}, []func(*Space){swap}, true},
		{"comes and goes again", []func(*Space){set(1, "k", 0)}, []func(*Space){swap, swap}, true},
		{"comes and is deleted", []func(*Space){set(1, "k", 0)}, []func(*Space){swap, remove(0, "k")}, true},
		{"comes and is flushed", []func(*Space){set(1, "k", 0)}, []func(*Space){swap, func(s *Space) { s.Txn(0, now, 0).FlushDB() }}, true},
		{"in both", []func(*Space){set(0, "k", 0), set(1, "k", 0)}, []func(*Space){swap}, true},
		{"comes expired", []func(*Space){set(1, "k", now)}, []func(*Space){swap}, false},
		{"was there before a swap", []func(*Space){set(1, "k", 0), swap}, nil, false},
		{"was there before a swap, deleted", []func(*Space){set(1, "k", 0), swap}, []func(*Space){remove(0, "k")}, true},
		{"comes with many", []func(*Space){many, set(1, "k", 0)}, []func(*Space){swap, swap}, true},
	} {
		s := newSpace()
		for _, do := range tt.before {
			do(s)
		}
		version := s.Version(0, []byte("k"), now)
		copied := reload(t, s) // the versions must survive a snapshot
		for _, s := range []*Space{s, copied} {
			for _, do := range tt.change {
				do(s)
			}
			if got := s.Version(0, []byte("k"), now) != version; got != tt.changed {
				t.Errorf("%s: changed = %v", tt.name, got)
			}
		}
		if a, b := s.Version(0, []byte("k"), now), reload(t, s).Version(0, []byte("k"), now); a != b {
			t.Errorf("%s: version %d, and %d after a snapshot", tt.name, a, b)
		}
	}
}

// reload returns a Space restored from a snapshot of s.
func reload(t *testing.T, s *Space) *Space {
	t.Helper()
	snap, other := s.Snapshot(), newSpace()
	defer snap.Release()
	other.SetCounter(snap.Counter())
	for _, db := range snap.Databases() {
		err := snap.Each(db, func(it Item) error {
			it.Key = slices.Clone(it.Key)
			return other.LoadItem(db, it)
		})
		if err == nil {
			err = snap.EachCreation(db, func(bucket int, version uint64) error { return other.LoadCreation(db, bucket, version) })
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return other
}
