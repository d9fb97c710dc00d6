package shipper

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/server/backup/archive"
)

// alter replaces the content of a file, or deletes the file if change returns nil.
func (s *sim) alter(f archive.File, change func([]byte) []byte) {
	b := s.nodes[0].link.bucket
	b.with(func() {
		if b.files[f.Name()] = change(slices.Clone(b.files[f.Name()])); b.files[f.Name()] == nil {
			delete(b.files, f.Name())
		}
	})
}

// ageResults makes the writer's files due to be read again.
func (s *sim) ageResults() {
	k := s.writer().checker
	k.mu.Lock()
	defer k.mu.Unlock()
	for key, r := range k.results {
		k.results[key] = result{at: r.at - int64(rereadAfter/time.Second)}
	}
}

func emptied(b []byte) []byte { return b[:0] }

func (s *sim) wantRepaired(gaps int) {
	s.t.Helper()
	r, err := s.listing(s.nodes[0]).Replay(s.t.Context(), archive.Target{}, nil, func(archive.Point) {})
	if must(s.t, err); r.Machine.Digest() != s.state.Digest() || len(r.Skipped) > 0 {
		s.t.Errorf("restored index %d, past %v", r.At.Index, r.Skipped)
	}
	for _, n := range s.nodes {
		if st := n.Status(); n.alive.Load() && (!st.Restorable || len(st.History.Gaps) != gaps) {
			s.t.Errorf("%s has the status %+v, want %d gaps", n.id, st, gaps)
		}
	}
}

func TestDamageIsRepairedAndNamed(t *testing.T) {
	for name, tt := range map[string]struct {
		change func([]byte) []byte
		then   func(*sim)
	}{
		"emptied under writes":    {emptied, func(s *sim) { s.write(15 * time.Second) }},
		"emptied while idle":      {emptied, func(*sim) {}},
		"deleted, writer is dead": {func([]byte) []byte { return nil }, func(s *sim) { s.kill(s.writer()) }},
		"same size and time":      {func(b []byte) []byte { b[len(b)-9] ^= 1; return b }, (*sim).ageResults},
	} {
		for _, base := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				simulate(t, func(s *sim) {
					s.write(3 * time.Second)
					time.Sleep(time.Minute)
					c := s.listing(s.nodes[0])
					s.alter(map[bool]archive.File{true: c.Bases[0], false: c.Segments[1]}[base], tt.change)
					tt.then(s)
					time.Sleep(2 * time.Minute)
					s.wantRepaired(1)
				})
			})
		}
	}
}

func TestDamagedBaseDisplacesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, "c1", newBucket())
		s.keepFor = 3 * time.Minute
		s.start().write(115 * time.Second)
		bases := s.listing(s.nodes[0]).Bases
		s.alter(bases[1], emptied)
		s.write(30 * time.Second)
		for range 10 {
			time.Sleep(20 * time.Second)
			oldest := max(time.Now().Add(-s.keepFor).UnixMilli(), bases[0].Last.Time) + 1
			_, err := s.listing(s.nodes[0]).Replay(t.Context(), archive.Target{Time: oldest}, nil, func(archive.Point) {})
			must(t, err)
		}
		s.wantRepaired(0)
	})
}

func TestFailedRepairIsNotRestorable(t *testing.T) {
	simulate(t, func(s *sim) {
		s.write(3 * time.Second)
		refuse := func(name string) error { return map[bool]error{true: errUnreachable}[strings.Contains(name, ".base-")] }
		s.writer().link.beforePut.Store(&refuse)
		s.alter(s.listing(s.nodes[0]).Bases[0], emptied)
		s.write(15 * time.Second)
		for _, n := range s.nodes {
			if st := n.Status(); st.Restorable {
				t.Errorf("%s has the status %+v", n.id, st)
			}
		}
	})
}

func TestRequestsAreBounded(t *testing.T) {
	for _, every := range []time.Duration{time.Second, 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			b := newBucket()
			s := newSim(t, "c1", b, b, b)
			s.interval = every
			var last time.Time
			spaced := func(name string) error {
				if strings.HasSuffix(name, ".head") {
					b.with(func() {
						if time.Since(last) <= time.Second {
							t.Errorf("the head was written again after %v", time.Since(last))
						}
						last = time.Now()
					})
				}
				return nil
			}
			for _, n := range s.nodes {
				n.link.beforePut.Store(&spaced)
				defer n.link.beforePut.Store(nil)
			}
			s.start().write(time.Minute)
			s.kill(s.writer())
			s.write(time.Minute)
			time.Sleep(time.Minute)
			b.with(func() {
				if periods := int(2 * time.Minute / every); b.writes > 2*periods+15 || b.reads > 2*len(b.files) {
					t.Errorf("every %v: %d writes, and %d reads of %d files", every, b.writes, b.reads, len(b.files))
				}
			})
			s.wantRepaired(0)
		})
	}
}

func TestHeadProvesIdleTime(t *testing.T) {
	simulate(t, func(s *sim) {
		for range 2 {
			time.Sleep(5 * time.Minute)
			h, err := archive.ReadHead(t.Context(), &link{bucket: s.nodes[0].link.bucket}, s.id)
			if age := time.Since(time.UnixMilli(h.Complete())); err != nil || age > maxIdleInterval || h.Stopped {
				t.Errorf("got %+v, %v, which is %v old", h, err, age)
			}
			s.kill(s.writer())
		}
	})
}
