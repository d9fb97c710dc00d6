package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/tests/support/gen"
	"github.com/raftkv/raftkv/tests/support/overrides"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestUndoLeavesNoTrace runs random commands on two Spaces. One also runs commands that it rolls
// back, sometimes during a snapshot. Their replies and snapshots must match.
func TestUndoLeavesNoTrace(t *testing.T) {
	rounds := tier.Size(60, 2000)
	p := &undoPair{t: t, Rand: rand.New(rand.NewPCG(5, 5)), now: start}
	p.gen = gen.New(4, New().Specs(), func(command, _ string) bool { return command != "pfselftest" }) // slow
	p.gen.Near = true
	undone := 0
	for i := range rounds {
		if i%200 == 0 {
			p.clear(i%400 == 0)
		}
		if i%20 == 0 {
			p.gen.Theme()
		}
		p.now += int64(p.IntN(20))
		p.tried.RemoveDue(p.now, 3)
		p.plain.RemoveDue(p.now, 3)
		unchanged := func() {}
		if p.IntN(4) == 0 {
			unchanged = p.hold()
		}
		if p.undo() {
			undone++
		}
		p.both(i%2 == 0)
		unchanged()
		if a, b := streamOf(t, p.tried), streamOf(t, p.plain); !bytes.Equal(a, b) {
			t.Fatalf("round %d: a snapshot of %d bytes after an undo, otherwise %d, first difference at %d", i, len(a), len(b), difference(a, b))
		}
		if a, b := p.tried.Bytes(), p.plain.Bytes(); a != b {
			t.Fatalf("round %d: %d bytes used after an undo, otherwise %d", i, a, b)
		}
	}
	if undone < rounds/2 {
		t.Errorf("only %d of %d rounds had anything to undo", undone, rounds)
	}
}

type undoPair struct {
	t *testing.T
	*rand.Rand
	gen          *gen.Generator
	now          int64
	tried, plain *keyspace.Space
	signals      keyspace.Signals
	events       keyspace.Events
}

// clear begins with empty spaces. With low limits, collections soon become large.
func (p *undoPair) clear(low bool) {
	p.tried, p.plain = keyspace.New(types.Table().Storage(), [16]byte{1}), keyspace.New(types.Table().Storage(), [16]byte{1})
	if low {
		p.tried.Configure(overrides.Entries(2))
		p.plain.Configure(overrides.Entries(2))
	}
	p.tried.SetSignals(&p.signals)
	p.tried.SetNotifications(keyspace.ValidClassMask, &p.events)
}

// command makes a command and a seed for it.
func (p *undoPair) command() (args [][]byte, seed uint64) {
	p.gen.Now = p.now
	_, args = p.gen.Command()
	return args, p.Uint64()
}

// undo runs commands and rolls them back. It reports whether they changed anything.
func (p *undoPair) undo() bool {
	p.signals.Reset()
	p.events.Take(func([]keyspace.Event, []keyspace.Notification) {})
	p.tried.Begin()
	if p.IntN(10) == 0 {
		p.tried.UndoLog().Charge(20 << 20) // make the log large
	}
	for range 1 + p.IntN(20) {
		args, seed := p.command()
		reply(p.tried, p.now, seed, args)
	}
	changed := p.tried.Counter() != p.plain.Counter()
	p.tried.Undo()
	p.tried.SetCounter(p.plain.Counter())
	p.events.Take(func(_ []keyspace.Event, told []keyspace.Notification) {
		if len(told) > 0 {
			p.t.Errorf("notifications for undone writes: %v", told)
		}
	})
	if n := len(p.signals.List()); n > 0 {
		p.t.Errorf("%d signals for what was undone", n)
	}
	return changed
}

// both runs commands on both Spaces. If script is set, one of them runs with the undo log on.
func (p *undoPair) both(script bool) {
	if script {
		p.tried.Begin()
		defer p.tried.Commit()
	}
	for range 1 + p.IntN(10) {
		args, seed := p.command()
		if got, want := reply(p.tried, p.now, seed, args), reply(p.plain, p.now, seed, args); !bytes.Equal(got, want) {
			p.t.Fatalf("%q: %.500q after an undo, otherwise %.500q", args, got, want)
		}
	}
}

// hold takes a snapshot, and returns a function that checks it is unchanged and releases it.
func (p *undoPair) hold() (unchanged func()) {
	m := New()
	m.keys = p.tried
	s := m.Snapshot()
	before := written(p.t, s)
	return func() {
		if !bytes.Equal(written(p.t, s), before) {
			p.t.Fatal("a snapshot has changed")
		}
		s.Release()
	}
}

func streamOf(t *testing.T, s *keyspace.Space) []byte {
	m := New()
	m.keys = s
	return stream(t, m)
}

func written(t *testing.T, s *Snapshot) []byte {
	var buf bytes.Buffer
	if _, err := s.WriteTo(&buf); err != nil {
		t.Fatal(err)
	}
	return buf.Bytes()
}

// BenchmarkScriptedWrite measures the overhead of the undo log on one write.
func BenchmarkScriptedWrite(b *testing.B) {
	for _, load := range []struct{ name, command, fill string }{
		{"INCR", "INCR i", ""},
		{"SET", "SET k 0123456789abcdef", ""},
		{"SETEX", "SET k 0123456789abcdef EX %d", ""},
		{"HSET-10", "HSET h f%d v", "HSET h f%d 0123456789"},
		{"HSET-100k", "HSET h f%d v", "HSET h f%d 0123456789"},
		{"LPUSH", "LPUSH l v%d", ""},
		{"ZADD-10", "ZADD z %d m%[1]d", "ZADD z 1 m%d"},
		{"ZADD-100k", "ZADD z %d m%[1]d", "ZADD z 1 m%d"},
		{"XADD", "XADD x MAXLEN ~ 1000 * f v%d", ""},
	} {
		members := 10
		if strings.HasSuffix(load.name, "k") {
			members = 100_000
		}
		for _, script := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s/undo=%v", load.name, script), func(b *testing.B) {
				s := keyspace.New(types.Table().Storage(), [16]byte{1})
				for i := range members * min(1, len(load.fill)) {
					reply(s, start, 1, words(fmt.Sprintf(load.fill, i)))
				}
				var lines [1024][][]byte
				for i := range lines {
					line := load.command
					if strings.Contains(line, "%") {
						line = fmt.Sprintf(line, (i*7919+1)%members+1)
					}
					lines[i] = words(line)
				}
				c, err := table().Find(lines[0], feature.Newest)
				if err != nil {
					b.Fatal(err)
				}
				txn := s.Txn(0, start, 0)
				txn.ClusterVersion = feature.Newest
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					if script {
						s.Begin()
					}
					if err := c.Write(txn, lines[i%len(lines)], nil); err != nil {
						b.Fatal(err)
					}
					if script {
						s.Commit()
					}
				}
			})
		}
	}
}
