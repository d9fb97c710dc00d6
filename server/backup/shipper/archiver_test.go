package shipper

import (
	"bytes"
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/archive"
)

// maxLag is the promised limit on how far the archive is behind.
const maxLag = 5 * time.Second

// sim is a cluster in simulated time. Its nodes apply each entry at once.
type sim struct {
	t        *testing.T
	id       string
	nodes    []*node
	log      []*entry.Batch // log[i] has index i+2
	state    *fsm.Machine   // has applied the whole log
	keepFor  time.Duration
	interval time.Duration
	keys     *keyring.Keyring // for reading the archive
	// applying is held while an entry is applied on some nodes and not on others.
	applying sync.Mutex
}

type node struct {
	*Archiver
	id    string
	link  *link
	m     *fsm.Machine
	keys  *keyring.Keyring
	alive atomic.Bool
}

// FollowerBarrier waits, as a node's does, until every committed entry has been applied.
func (s *sim) FollowerBarrier(context.Context) (int64, error) {
	s.applying.Lock()
	defer s.applying.Unlock()
	return 0, nil
}

func (*sim) Tick(context.Context, int64) error { return nil }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// simulate runs a test on three nodes that share a bucket.
func simulate(t *testing.T, test func(s *sim)) {
	b := newBucket()
	synctest.Test(t, func(t *testing.T) { test(newSim(t, "c1", b, b, b).start()) })
}

func newSim(t *testing.T, id string, buckets ...*bucket) *sim {
	s := &sim{t: t, id: id}
	s.state = s.machine()
	for i, b := range buckets {
		s.nodes = append(s.nodes, &node{id: string(rune('a' + i)), link: &link{bucket: b}})
	}
	t.Cleanup(func() {
		for _, n := range s.nodes {
			n.Close()
		}
	})
	return s
}

func (s *sim) machine() *fsm.Machine {
	m, err := fsm.Bootstrap(s.id, system.Member{ID: "a"})
	must(s.t, err)
	return m
}

func (s *sim) start() *sim {
	for _, n := range s.nodes {
		s.restart(n, 0)
	}
	s.write(time.Second)
	return s
}

// restart starts a node whose first entries are compacted into a snapshot.
func (s *sim) restart(n *node, compacted int) {
	n.m = s.machine()
	tail := NewTail(n.m)
	tail.limit = 100 << 10
	tail.Skip(uint64(compacted+1), 0)
	for i := range s.log {
		if at, b := s.applyTo(n.m, i); i >= compacted {
			tail.Append(at, b, entry.Append(nil, b))
		}
	}
	n.alive.Store(true)
	n.link.down.Store(false)
	source := backup.NewSource(n.m, s)
	source.Keys = n.keys
	n.Archiver = Start(Config{
		Tail: tail, Source: source, Store: n.link, NodeID: n.id, Every: time.Minute, KeepFor: s.keepFor,
		Interval: s.interval, HeadSpacing: S3HeadSpacing,
		Wall: time.Now, Log: slog.New(slog.DiscardHandler), Members: func() (all []api.MemberStatus) {
			for _, n := range s.nodes {
				all = append(all, api.MemberStatus{Member: system.Member{ID: n.id}, Alive: n.alive.Load()})
			}
			return all
		},
	})
}

func (s *sim) kill(n *node) {
	n.link.down.Store(true)
	n.alive.Store(false)
	n.Close()
}

func (s *sim) applyTo(m *fsm.Machine, i int) (fsm.Position, *entry.Batch) {
	at := fsm.Position{Index: uint64(i + 2), Term: 1}
	m.Apply(at, s.log[i], nil)
	return at, s.log[i]
}

func (s *sim) commit(ps ...entry.Proposal) {
	s.applying.Lock()
	defer s.applying.Unlock()
	s.log = append(s.log, &entry.Batch{Version: feature.Newest, ID: rand.Uint64(), Now: time.Now().UnixMilli(), Proposals: ps})
	s.applyTo(s.state, len(s.log)-1)
	for _, n := range s.nodes {
		if n.alive.Load() {
			at, b := s.applyTo(n.m, len(s.log)-1)
			n.Tail.Append(at, b, entry.Append(nil, b))
		}
	}
}

// write commits ten entries a second.
func (s *sim) write(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		s.commit(entry.Proposal{Commands: []entry.Command{{Args: bytes.Fields([]byte("INCR n"))}}})
	}
}

// writeInTime is write, and checks that the archive keeps up.
func (s *sim) writeInTime(d time.Duration) {
	s.t.Helper()
	for range d / (100 * time.Millisecond) {
		s.write(1)
		r := s.listing(s.nodes[0]).Ranges()
		if next := int(r[len(r)-1].To.Index) - 1; next < len(s.log) && time.Since(time.UnixMilli(s.log[next].Now)) > maxLag {
			s.t.Fatalf("entry %d is still not archived", next+2)
		}
	}
}

func (s *sim) listing(n *node) *archive.Listing {
	listings, err := archive.List(s.t.Context(), agefile.NewStore(&link{bucket: n.link.bucket}, s.keys), s.id)
	must(s.t, err)
	return listings[0]
}

func (s *sim) writer() *node {
	h, err := archive.ReadHead(s.t.Context(), agefile.NewStore(&link{bucket: s.nodes[0].link.bucket}, s.keys), s.id)
	must(s.t, err)
	return s.nodes[h.Node[0]-'a']
}

// check verifies that every node's archive restores the cluster's exact state.
func (s *sim) check(ranges, overlaps int) {
	s.t.Helper()
	time.Sleep(maxLag)
	for _, n := range s.nodes {
		c, got := s.listing(n), 0
		for i := 1; i < len(c.Segments); i++ {
			if c.Segments[i].After < c.Segments[i-1].Last.Index {
				got++
			}
		}
		if len(c.Ranges()) != ranges || got != overlaps {
			s.t.Errorf("got %d ranges and %d overlaps, want %d and %d", len(c.Ranges()), got, ranges, overlaps)
		}
		r, err := c.Replay(s.t.Context(), archive.Target{}, nil, func(archive.Point) {})
		must(s.t, err)
		if r.Machine.Digest() != s.state.Digest() {
			s.t.Errorf("restored index %d, which differs from the state at %d", r.At.Index, s.state.Applied().Index)
		}
		if st := n.Status(); n.alive.Load() && !n.link.down.Load() && (st.Lag != 0 || st.Error != "" || st.Index != r.At.Index || !st.Restorable) {
			s.t.Errorf("%s has the status %+v", n.id, st)
		}
	}
}

func TestWritersDie(t *testing.T) {
	simulate(t, func(s *sim) {
		for i := range 10 {
			s.writeInTime(3*time.Second + time.Duration(i)*100*time.Millisecond)
			n := s.writer()
			s.kill(n)
			s.writeInTime(6 * time.Second)
			s.restart(n, len(s.log))
		}
		s.check(1, 0)
	})
}

func TestWriterLosesTheStore(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.writer()
		n.link.down.Store(true)
		s.writeInTime(10 * time.Second)
		if st := n.Status(); st.Error != errUnreachable.Error() || st.Failures == 0 {
			t.Errorf("got %+v", st)
		}
		n.link.down.Store(false)
		s.writeInTime(10 * time.Second)
		s.check(1, 0)
	})
}

func TestWriterDiesBetweenSegmentAndHead(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.writer()
		hook := func(name string) error {
			n.link.down.Store(n.link.down.Load() || strings.HasSuffix(name, ".head"))
			return nil
		}
		n.link.beforePut.Store(&hook)
		s.writeInTime(10 * time.Second)
		s.check(1, 0)
	})
}

func TestDeposedWriterFinishesItsUpload(t *testing.T) {
	for suffix, overlaps := range map[string]int{"Z": 1, ".head": 0} {
		simulate(t, func(s *sim) {
			s.write(2 * time.Second)
			n := s.writer()
			hook := func(name string) error {
				if strings.HasSuffix(name, suffix) {
					n.link.beforePut.Store(nil)
					time.Sleep(10 * time.Second)
				}
				return nil
			}
			n.link.beforePut.Store(&hook)
			s.writeInTime(20 * time.Second)
			s.check(1, overlaps)
		})
	}
}

func TestAllNodesRestart(t *testing.T) {
	for name, tt := range map[string]struct{ compacting, ranges int }{
		"all have the entries": {0, 1}, "only one has": {2, 1}, "none has": {3, 2},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(s *sim) {
				s.write(2500 * time.Millisecond)
				for _, n := range s.nodes {
					s.kill(n)
				}
				for i, n := range s.nodes {
					if i < tt.compacting {
						s.restart(n, len(s.log))
					} else {
						s.restart(n, 0)
					}
				}
				s.write(15 * time.Second)
				s.check(tt.ranges, 0)
			})
		})
	}
}

func TestOutage(t *testing.T) {
	for outage, ranges := range map[time.Duration]int{20 * time.Second: 1, 3 * time.Minute: 2} {
		simulate(t, func(s *sim) {
			for _, down := range []bool{true, false} {
				for _, n := range s.nodes {
					if st := n.Status(); !down && (st.Lag < outage || st.Pending > int64(n.Tail.limit)) {
						t.Errorf("after %v: %+v", outage, st)
					}
					n.link.down.Store(down)
				}
				s.write(outage)
			}
			s.check(ranges, 0)
			if gaps := s.writer().Status().Gaps; gaps != int64(ranges-1) {
				t.Errorf("after %v, %d gaps were reported", outage, gaps)
			}
		})
	}
}

func TestDeletedFiles(t *testing.T) {
	for pattern, ranges := range map[string]int{".head": 1, ".base-": 1, ".log-": 2, "": 1} {
		simulate(t, func(s *sim) {
			s.write(5 * time.Second)
			b := s.nodes[0].link.bucket
			b.with(func() {
				maps.DeleteFunc(b.files, func(name string, _ []byte) bool { return strings.Contains(name, pattern) })
			})
			s.write(70 * time.Second)
			s.check(ranges, 0)
		})
	}
}

func TestIdleClusterWritesOnlyItsHead(t *testing.T) {
	simulate(t, func(s *sim) {
		time.Sleep(maxLag)
		b := s.nodes[0].link.bucket
		var files, writes int
		b.with(func() { files, writes = len(b.files), b.writes })
		for range 24 {
			s.commit()
			s.commit(entry.Proposal{System: true, Commands: []entry.Command{system.Audit("nonce", "")}})
			time.Sleep(10 * time.Minute)
		}
		if b.with(func() { files, writes = len(b.files)-files, b.writes-writes }); files != 0 || writes > int(4*time.Hour/maxIdleInterval)+10 {
			t.Errorf("got %d new files and %d writes", files, writes)
		}
		s.write(1)
		s.check(1, 0)
	})
}

func TestCloseArchivesTheRest(t *testing.T) {
	simulate(t, func(s *sim) {
		s.write(2500 * time.Millisecond)
		for _, n := range s.nodes {
			n.Close()
			n.alive.Store(false)
		}
		s.check(1, 0)
	})
}

func TestEntriesArriveBeforeTheSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, "c1", newBucket())
		n := s.nodes[0]
		s.restart(n, 0)
		c := n.Config
		s.kill(n)
		n.link, n.m = &link{bucket: newBucket()}, fsm.New()
		c.Store, c.Source, c.Tail = n.link, backup.NewSource(n.m, s), NewTail(n.m)
		n.Archiver = Start(c)
		c.Tail.Skip(1, 0)
		synctest.Wait()
		n.m.Replace(s.machine())
		c.Tail.Skip(1, 0)
		s.check(1, 0)
	})
}

func TestLocalDirectoriesAreComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, "c1", newBucket(), newBucket(), newBucket()).start()
		s.kill(s.nodes[1])
		s.write(10 * time.Second)
		s.restart(s.nodes[1], 0)
		s.check(1, 0)
	})
}

func TestTwoClustersInOnePlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBucket()
		one, other := newSim(t, "c1", b).start(), newSim(t, "c2", b).start()
		one.write(3 * time.Second)
		for _, entries := range []time.Duration{time.Second, time.Minute} { // behind the original, and ahead of it
			twin := newSim(t, "c1", b)
			twin.write(entries)
			twin.start()
			if st := twin.nodes[0].Status(); st.Error != errForked.Error() {
				t.Errorf("a copy of the cluster has the status %+v", st)
			}
		}
		one.check(1, 0)
		other.check(1, 0)
	})
}

func TestRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, "c1", newBucket())
		s.keepFor = 3 * time.Minute
		s.start().write(10 * time.Minute)
		s.check(1, 0)
		c := s.listing(s.nodes[0])
		if age := time.Since(time.UnixMilli(c.Ranges()[0].From.Time)); age < s.keepFor || age > 6*time.Minute || len(c.Segments) > 6*60 {
			t.Errorf("the archive reaches back %v, with %d segments", age, len(c.Segments))
		}
	})
}
