package archive

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/backup/store"
)

const (
	cluster = "0a1b2c3d-0000-4000-8000-000000000001"
	version = 8
	epoch   = 1_800_000_000_000
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// history is a log whose entry at index i has the time timeOf(i), and the files cut from it.
type history struct {
	t       testing.TB
	dir     store.Dir
	m       *fsm.Machine
	entries []Entry // entries[i] has index i+1
	marks   []Mark
	bases   map[uint64][]byte
}

func timeOf(index uint64) int64 { return epoch + 1000*int64(index) }

func proposal(lines ...string) (p entry.Proposal) {
	for _, line := range lines {
		p.Commands = append(p.Commands, entry.Command{Args: bytes.Fields([]byte(line)), Read: strings.HasPrefix(line, "GET")})
	}
	return p
}

// newHistory returns a log in which the key n counts up to the index, which is 10.
func newHistory(t testing.TB) *history {
	h := &history{t: t, dir: store.Dir{Path: t.TempDir()}, m: fsm.New(), bases: make(map[uint64][]byte)}
	h.m.OnNotice(func(n *fsm.Notice) {
		for _, f := range n.Flushes {
			h.marks = append(h.marks, Mark{Point{Index: n.Index, Time: n.Time}, f.Text, f.Position})
		}
	})
	h.add(entry.Proposal{System: true, Commands: []entry.Command{system.ClusterInit(cluster), system.ClusterVersion(version)}}, proposal("INCR n"))
	for range 9 {
		h.add(proposal("INCR n"))
	}
	return h
}

func (h *history) add(ps ...entry.Proposal) {
	index := uint64(len(h.entries) + 1)
	b := &entry.Batch{Version: version, ID: 1000 + index, Now: timeOf(index), Proposals: ps}
	h.entries = append(h.entries, Entry{Point{index, b.ID, b.Now}, 1, entry.Append(nil, b)})
	h.m.Apply(fsm.Position{Index: index, Term: 1}, b, nil)
	var state bytes.Buffer
	snap := h.m.Snapshot()
	defer snap.Release()
	_, err := snap.WriteTo(&state)
	must(h.t, err)
	h.bases[index] = state.Bytes()
}

func (h *history) segment(after, last uint64) *Segment {
	s := &Segment{Cluster: cluster, After: h.entries[after-1].Point, Entries: h.entries[after:last]}
	for _, m := range h.marks {
		if after < m.Index && m.Index <= last {
			s.Marks = append(s.Marks, m)
		}
	}
	return s
}

// write creates files from a description such as "b2 2-5 h5": a base, a segment and the head. A
// trailing ! damages a file, and a trailing < truncates it.
func (h *history) write(files string) *Listing {
	for _, word := range strings.Fields(files) {
		var name string
		var data []byte
		var from, to uint64
		if _, err := fmt.Sscanf(word, "b%d", &to); err == nil {
			b := BaseHeader{Cluster: cluster, At: h.entries[to-1].Point}
			name, data = b.File().Name(), append(b.Encode(), h.bases[to]...)
		} else if _, err := fmt.Sscanf(word, "h%d", &to); err == nil {
			name, data = cluster+headSuffix, appendHeader(nil, Head{Cluster: cluster, Last: h.entries[to-1].Point})
		} else if _, err := fmt.Sscanf(word, "%d-%d", &from, &to); err == nil {
			s := h.segment(from, to)
			name, data = s.File().Name(), s.Encode()
		}
		switch word[len(word)-1] {
		case '!':
			data[len(data)-9] ^= 1
		case '<':
			data = data[:len(data)-9]
		}
		must(h.t, os.WriteFile(h.dir.Location(name), data, 0o600))
	}
	return h.listing()
}

func (h *history) listing() *Listing {
	listings, err := List(h.t.Context(), h.dir, "")
	must(h.t, err)
	return listings[0]
}

// counter returns the value of n at the target, or the error's text.
func counter(t *testing.T, c *Listing, target Target) string {
	r, err := c.Replay(t.Context(), target, nil, func(Point) {})
	if err != nil {
		return err.Error()
	}
	w := resp.NewWriter(2, nil)
	r.Machine.Apply(fsm.Position{Index: 99, Term: 9}, &entry.Batch{Version: version, Proposals: []entry.Proposal{proposal("GET n")}}, []*resp.Writer{w})
	return "n=" + strings.Fields(string(w.Bytes()) + " none")[1] + "."
}

func TestReplay(t *testing.T) {
	for _, tt := range []struct {
		name, files string
		target      Target
		want        string
	}{
		{"latest", "b2 2-5 5-9 h9", Target{}, "n=9."},
		{"only a base", "b2", Target{}, "n=2."},
		{"index", "b2 2-5 5-9", Target{Index: 6}, "n=6."},
		{"index of the base", "b2 2-5", Target{Index: 2}, "n=2."},
		{"time is exclusive", "b2 2-5 5-9", Target{Time: timeOf(6)}, "n=5."},
		{"time between entries", "b2 2-5 b5 5-9", Target{Time: timeOf(5) + 1}, "n=5."},
		{"time after the end", "b2 2-5 h5", Target{Time: timeOf(50)}, "n=5."},
		{"index after the end", "b2 2-5", Target{Index: 6}, "ends at index 5"},
		{"too early", "b3 1-5", Target{Index: 2}, "oldest state in the archive, which is index 3"},
		{"base within a segment", "b3 1-5", Target{}, "n=5."},
		{"overlaps apply once", "b2 2-5 2-4 3-7 4-6 5-9", Target{}, "n=9."},
		{"no base", "2-5", Target{}, "no base snapshot"},
		{"missing segment", "b2 2-4 6-9", Target{}, "a file is missing after index 4"},
		{"missing last segment", "b2 2-4 h9", Target{}, "a file is missing after index 4"},
		{"before a gap", "b2 2-4 6-9", Target{Index: 4}, "n=4."},
		{"in a gap", "b2 2-4 b7 7-9", Target{Time: timeOf(6)}, "gap between index 4"},
		{"after a gap", "b2 2-4 b7 7-9", Target{}, "n=9."},
		{"damaged segment", "b2 2-4 4-6! 6-9", Target{}, "checksum mismatch; pass --until 4 to restore"},
		{"truncated segment", "b2 2-4 4-9<", Target{}, "truncated"},
		{"before the damage", "b2 2-4 4-9!", Target{Index: 4}, "n=4."},
		{"an overlap replaces the damage", "b2 2-7! 2-4 4-9", Target{}, "n=9."},
		{"an older base replaces the damage", "b2 2-5 b5! 5-9", Target{}, "n=9."},
		{"truncated base", "b2< 2-5", Target{}, "damaged"},
		{"damaged head", "b2 2-5 h5!", Target{}, "n=5."},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := counter(t, newHistory(t).write(tt.files), tt.target); !strings.Contains(got, tt.want) {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestStopsBeforeDestructiveCommand(t *testing.T) {
	transaction := proposal("INCR n", "FLUSHDB")
	transaction.Atomic = true
	for name, mistake := range map[string][]entry.Proposal{
		"pipeline":    {proposal("GET n"), proposal("GET n", "INCR n", "FLUSHALL", "INCR n"), proposal("INCR n")},
		"transaction": {proposal("INCR n"), transaction},
		"script":      {proposal("INCR n", "EVAL redis.call('incr','n');redis.call('swapdb',0,1) 0")},
	} {
		for _, marked := range []bool{true, false} {
			t.Run(fmt.Sprint(name, " marked=", marked), func(t *testing.T) {
				h := newHistory(t)
				h.add(mistake...)
				if h.add(proposal("SET n 0")); !marked {
					h.marks = nil
				}
				c := h.write("b2 2-12 2-11 b11")
				if got := counter(t, c, Target{Index: 11}); got != "n=11." {
					t.Errorf("got %q, want n=11", got)
				}
				if marks, err := c.Marks(t.Context()); err != nil || !slices.Equal(marks, h.marks) {
					t.Errorf("got the marks %v, %v; want %v", marks, err, h.marks)
				}
			})
		}
	}
}

func TestForeignFilesAreRejected(t *testing.T) {
	h := newHistory(t)
	h.write("b2 2-5")
	h.entries[4].ID++
	if got := counter(t, h.write("5-9"), Target{}); !strings.Contains(got, "different history at index 5") {
		t.Errorf("a fork: %s", got)
	}
	must(t, os.WriteFile(h.dir.Location(h.segment(5, 9).File().Name()), h.segment(5, 8).Encode(), 0o600))
	if got := counter(t, h.listing(), Target{}); !strings.Contains(got, "does not match the file name") {
		t.Errorf("a renamed file: %s", got)
	}
}

func TestEveryDamageIsDetected(t *testing.T) {
	good := newHistory(t).segment(2, 5).Encode()
	for i := range good {
		flipped := slices.Clone(good)
		flipped[i] ^= 0x10
		for _, bad := range [][]byte{flipped, good[:i]} {
			if _, err := decodeSegment(bad); !errors.Is(err, ErrDamaged) {
				t.Fatalf("damage at byte %d: got %v", i, err)
			}
		}
	}
	newer := appendHeader(nil, Head{})
	newer[len(magic)]++
	if err := readHeader(bytes.NewReader(withChecksum(newer[:len(newer)-crc32.Size])), new(Head)); err != ErrNewer {
		t.Errorf("a newer format: got %v", err)
	}
}

func withChecksum(b []byte) []byte { return le.AppendUint32(b, crc32.Checksum(b, castagnoli)) }

func FuzzDecodeSegment(f *testing.F) {
	good := newHistory(f).segment(2, 5).Encode()
	f.Add(good[:len(good)-crc32.Size])
	f.Fuzz(func(t *testing.T, b []byte) {
		parseName(string(b))
		if s, err := decodeSegment(withChecksum(b)); err == nil && s.File().Last.Index <= s.After.Index {
			t.Errorf("accepted %+v", s)
		}
	})
}

func TestPruneKeepsEveryMomentSinceCutoff(t *testing.T) {
	for cutoff := uint64(1); cutoff <= 11; cutoff++ {
		h := newHistory(t)
		h.write("b2 1-3 3-4 b5 4-6 6-8 b8 8-10")
		must(t, os.WriteFile(h.dir.Location(h.segment(3, 5).File().Name()+store.Unfinished), nil, 0o600))
		must(t, h.listing().Prune(t.Context(), time.UnixMilli(timeOf(cutoff))))
		c := h.listing()
		from, segments := uint64(2), 5
		if cutoff >= 8 {
			from, segments = 8, 1
		} else if cutoff >= 5 {
			from, segments = 5, 3
		}
		if r := c.Ranges(); len(r) != 1 || r[0].From.Index != from || r[0].To.Index != 10 || len(c.Segments) != segments || len(c.unfinished) > 0 {
			t.Errorf("cutoff %d: got %+v", cutoff, c)
		}
	}
}

// The files in testdata were written by the first build with an archive. Never regenerate them.
func TestStoredArchive(t *testing.T) {
	listings, err := List(t.Context(), store.Dir{Path: "testdata/format1"}, "")
	must(t, err)
	c := listings[0]
	if got := counter(t, c, Target{Index: 11}); got != "n=11." {
		t.Errorf("got %q, want n=11", got)
	}
	if marks, err := c.Marks(t.Context()); err != nil || len(marks) != 1 || marks[0].Position != 1 {
		t.Errorf("got the marks %v, %v", marks, err)
	}
	if h, err := ReadHead(t.Context(), c.Store, cluster); err != nil || h.Last.Index != 11 {
		t.Errorf("got the head %+v, %v", h, err)
	}
}
