package shipper

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/archive"
)

// newKeys returns a function that makes keyrings from two keys, which are numbered 0 and 1.
func newKeys(t *testing.T) func(numbers ...int) *keyring.Keyring {
	var texts [2][]byte
	for i := range texts {
		var err error
		texts[i], _, err = keyring.Generate()
		must(t, err)
	}
	return func(numbers ...int) *keyring.Keyring {
		var text []byte
		for _, i := range numbers {
			text = append(text, texts[i]...)
		}
		keys, err := keyring.Parse(text)
		must(t, err)
		return keys
	}
}

func (s *sim) restartWith(n *node, keys *keyring.Keyring) {
	n.alive.Store(false)
	n.Close()
	n.keys = keys
	s.restart(n, 0)
}

// storedKeys returns the key of each file whose name contains part.
func (s *sim) storedKeys(part string) map[string]keyring.ID {
	b, keys := s.nodes[0].link.bucket, map[string]keyring.ID{}
	b.with(func() {
		for name, content := range b.files {
			if h, _ := agefile.ReadHeader(bytes.NewReader(content)); strings.Contains(name, part) {
				keys[name] = h.Key
			}
		}
	})
	return keys
}

func (s *sim) wantOnly(key keyring.ID) {
	s.t.Helper()
	for name, got := range s.storedKeys("") {
		if got != key {
			s.t.Errorf("%s has key %q, want %q", name, got, key)
		}
	}
}

func TestEncryptionIsTurnedOnAndRotated(t *testing.T) {
	ring, b := newKeys(t), newBucket()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, "c1", b, b, b)
		s.keys, s.keepFor = ring(0, 1), time.Minute
		s.start()
		for _, keys := range []*keyring.Keyring{ring(0), ring(0, 1), ring(1, 0)} {
			for _, n := range s.nodes {
				s.restartWith(n, keys)
				s.write(2 * time.Second)
			}
			s.check(1, 0)
			if !slices.Contains(slices.Collect(maps.Values(s.storedKeys(".base-"))), keys.Primary()) {
				t.Errorf("no base has key %s", keys.Primary())
			}
		}
		time.Sleep(3 * time.Minute)
		s.wantOnly(ring(1).Primary())
		s.check(1, 0)
	})
}

func TestIdleArchiveGetsANewBase(t *testing.T) {
	keys := newKeys(t)(0)
	simulate(t, func(s *sim) {
		s.keys = keys
		time.Sleep(time.Minute)
		for _, n := range s.nodes {
			s.restartWith(n, keys)
		}
		s.check(1, 0)
		bases := s.listing(s.nodes[0]).Bases
		if got := s.storedKeys(".base-")[bases[len(bases)-1].Name()]; got != keys.Primary() {
			t.Errorf("the newest base has key %q", got)
		}
	})
}

func TestNodeWithoutKeyDoesNotContinue(t *testing.T) {
	ring := newKeys(t)
	for name, alter := range map[string]func(files map[string][]byte, plainHead []byte){
		"intact head":  func(map[string][]byte, []byte) {},
		"deleted head": func(files map[string][]byte, _ []byte) { delete(files, "c1.head") },
		"delayed head": func(files map[string][]byte, plainHead []byte) { files["c1.head"] = plainHead },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(s *sim) {
				s.keys = ring(0)
				time.Sleep(maxLag)
				n, b := s.writer(), s.nodes[0].link.bucket
				var plainHead []byte
				b.with(func() { plainHead = b.files["c1.head"] })
				s.restartWith(n, s.keys)
				s.write(3 * time.Second)
				s.kill(n)
				b.with(func() { alter(b.files, plainHead) })
				before := s.storedKeys("")
				s.write(20 * time.Second)
				if after := s.storedKeys(""); !maps.Equal(before, after) {
					t.Errorf("the files changed from %v to %v", before, after)
				}
				for _, other := range s.nodes {
					if st := other.Status(); other != n && (!strings.Contains(st.Error, string(s.keys.Primary())) || st.Restorable || st.Gaps != 0) {
						t.Errorf("%s has the status %+v", other.id, st)
					}
				}
				for _, other := range s.nodes {
					if other != n {
						s.restartWith(other, s.keys)
					}
				}
				s.write(8 * time.Second)
				s.check(1, 0)
			})
		})
	}
}

func TestMissingOldKeyIsNoDamage(t *testing.T) {
	ring, b := newKeys(t), newBucket()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, "c1", b)
		n := s.nodes[0]
		s.keys, s.keepFor, n.keys = ring(0, 1), 10*time.Minute, ring(0)
		s.start().write((maxReadErrors + 2) * time.Second)
		s.restartWith(n, ring(1, 0))
		s.write(3 * time.Second)
		s.restartWith(n, ring(1))
		before := s.storedKeys("")
		s.write(time.Second)
		time.Sleep(2 * time.Minute)
		if st := n.Status(); !strings.Contains(st.Upkeep, string(ring(0).Primary())) || st.Gaps != 0 || len(st.History.Gaps) != 0 {
			t.Errorf("got the status %+v", st)
		}
		for name := range before {
			if _, kept := s.storedKeys(name)[name]; !kept {
				t.Errorf("%s was removed", name)
			}
		}
		s.check(1, 0)
		c := archive.NewListing(n.Store, s.id, slices.Collect(maps.Keys(before)))
		if _, err := c.Replay(t.Context(), archive.Target{Index: 30}, nil, func(archive.Point) {}); !agefile.IsMissingKey(err) || archive.IsLost(err) {
			t.Errorf("replay without the old key: got %v", err)
		}
		time.Sleep(s.keepFor)
		if s.wantOnly(ring(1).Primary()); n.Status().Upkeep != "" {
			t.Errorf("after the retention period: got %+v", n.Status())
		}
	})
}

func TestDamagedEncryptedFileIsRepaired(t *testing.T) {
	keys, b := newKeys(t)(0), newBucket()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, "c1", b)
		s.keys, s.nodes[0].keys = keys, keys
		s.start().write(5 * time.Second)
		s.alter(s.listing(s.nodes[0]).Segments[2], func(b []byte) []byte { return b[:len(b)-1] })
		time.Sleep(time.Minute)
		s.wantRepaired(1)
	})
}
