package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/gen"
	"github.com/raftkv/raftkv/tests/support/overrides"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestExpiredDataIsInvisible runs random commands on two Spaces. One never removes expired keys and
// fields, and the other removes them immediately. All replies and visible keys must match.
func TestExpiredDataIsInvisible(t *testing.T) {
	commands := tier.Size(15_000, 150_000)
	least := tier.Size(1, 20) // how often the workload must reach each read command
	p := &duePair{t: t, now: start, met: map[string]int{}, rnd: rand.New(rand.NewPCG(7, 7))}
	p.clear()
	g := gen.New(3, New().Specs(), func(command, _ string) bool { return command != "pfselftest" }) // slow
	g.Near = true
	unmet := func() (names []string) {
		for _, c := range g.Commands() {
			if name := c.FullName(); c.Kind == spec.Read && p.met[name] < least && name != "debug" && c.Group != spec.Scripting { // DEBUG names no keys, but its replies are compared too
				names = append(names, name)
			}
		}
		return names
	}
	for i := 0; i < commands || i < 4*commands && (i%500 != 0 || len(unmet()) > 0); i++ { // a rare command may need more
		if i%500 == 0 {
			g.Theme()
		}
		if i%5000 == 4999 {
			p.compareAll()
			p.clear() // too many expired keys would crowd out the live ones
		}
		p.now += int64(p.rnd.IntN(4))
		if p.rnd.IntN(100) == 0 {
			p.setWall(int64(p.rnd.IntN(400) - 200))
		}
		g.Now = p.now + p.keeps.WallOffset()
		_, args := g.Command()
		p.shortenTTL(args)
		if p.run(args); t.Failed() {
			t.Fatalf("after %d commands", i)
		}
	}
	for _, name := range unmet() {
		t.Errorf("%s ran %d times while what it names was due", name, p.met[name])
	}
}

// duePair is two Spaces that differ only in whether expired data is removed.
type duePair struct {
	t      *testing.T
	rnd    *rand.Rand
	now    int64
	keeps  *keyspace.Space // never removes expired data
	clears *keyspace.Space // removes it immediately
	small  bool            // use low limits for small collections
	met    map[string]int  // for each command, how often one of its keys had expired but was still stored
}

// clear resets both Spaces. Every other reset uses low limits, so that collections are converted
// early.
func (p *duePair) clear() {
	p.keeps, p.clears = keyspace.New(types.Table().Storage(), [16]byte{1}), keyspace.New(types.Table().Storage(), [16]byte{1})
	if p.small = !p.small; p.small {
		p.keeps.Configure(overrides.Entries(2))
		p.clears.Configure(overrides.Entries(2))
	}
}

// setWallOffset sets the wall clock. Expired keys must not come back.
func (p *duePair) setWall(ahead int64) {
	p.clears.RemoveDue(p.now, 1<<30)
	for _, s := range []*keyspace.Space{p.keeps, p.clears} {
		if _, done := s.SetWallOffset(ahead, p.now, 1<<30); !done {
			p.t.Error("the wall clock was not set")
		}
	}
}

func (p *duePair) run(args [][]byte) {
	p.t.Helper()
	name := ""
	if c, err := table().Find(args, feature.Newest); err == nil {
		name = c.FullName()
	}
	p.clears.RemoveDue(p.now, 1<<30)
	seed := p.rnd.Uint64()
	if p.touchesDue(args) {
		p.met[name]++
	}
	if p.compareLoosely(name, args, seed) {
		return
	}
	got, want := reply(p.keeps, p.now, seed, args), reply(p.clears, p.now, seed, args)
	if !bytes.Equal(got, want) {
		p.t.Errorf("%q\nwith expired data:    %.500q\nwithout expired data: %.500q", args, got, want)
	}
}

// shortenTTL gives one of the command's keys a short TTL.
func (p *duePair) shortenTTL(args [][]byte) {
	if key := args[p.rnd.IntN(len(args))]; p.rnd.IntN(2) == 0 && p.shown(key) {
		p.run([][]byte{[]byte("PEXPIRE"), key, []byte(strconv.Itoa(1 + p.rnd.IntN(20)))})
	}
}

// reply runs a command on a space.
func reply(s *keyspace.Space, now int64, seed uint64, args [][]byte) []byte {
	w := resp.NewWriter(2, nil)
	c, err := table().Find(args, feature.Newest)
	if err == nil {
		txn := s.Txn(0, now, seed)
		txn.ClusterVersion = feature.Newest
		if c.Write != nil {
			err = c.Write(txn, args, w)
		} else {
			err = c.RunRead(&txn.View, args, w)
		}
	}
	if err != nil {
		dispatch.WriteError(w, 0, err)
	}
	return slices.Clone(w.Bytes())
}

// touchesDue reports whether the command names a key with expired but stored data. A command
// without arguments, and one that searches for its keys, touches all keys.
func (p *duePair) touchesDue(args [][]byte) bool {
	c, err := table().Find(args, feature.Newest)
	if len(args) == 1 || err == nil && c.Reach == spec.AllGroups || strings.EqualFold(string(args[0]), "SCAN") || strings.EqualFold(string(args[0]), "KEYS") {
		return p.keeps.Stats(0, p.now).Due > 0
	}
	before := p.keeps.View(0, keyspace.Instant{Logged: 1, Now: 1}) // before anything expired
	for _, key := range args[1:] {
		if old, stored := before.Peek(key); stored {
			_, there := p.keeps.View(0, keyspace.Instant{Logged: p.now, Now: p.now}).Peek(key)
			if h, is := old.Value().(keyspace.Expiring); !there || is && h.Due(1, p.now) {
				return true
			}
		}
	}
	return false
}

// compareLoosely handles commands whose replies may depend on what is stored: scan pages, random
// picks and memory usage.
func (p *duePair) compareLoosely(name string, args [][]byte, seed uint64) bool {
	switch name {
	case "memory|usage": // expired data still uses memory
		reply(p.keeps, p.now, seed, args)
		return true
	case "randomkey":
		got, want := reply(p.keeps, p.now, seed, args), reply(p.clears, p.now, seed, args)
		if (string(got) == "$-1\r\n") != (string(want) == "$-1\r\n") || string(got) != "$-1\r\n" && !p.shown(bulk(got)) {
			p.t.Errorf("RANDOMKEY gives %q, and %q without expired data", got, want)
		}
		return true
	case "scan", "hscan":
		p.compareScan(args, seed)
		return true
	}
	return false
}

// bulk returns the contents of a bulk reply.
func bulk(reply []byte) []byte {
	_, text, _ := bytes.Cut(reply, []byte("\r\n"))
	return bytes.TrimSuffix(text, []byte("\r\n"))
}

// shown reports whether key exists in the Space without expired data.
func (p *duePair) shown(key []byte) bool {
	_, ok := p.clears.View(0, keyspace.Instant{Logged: p.now, Now: p.now}).Peek(key)
	return ok
}

// compareScan compares complete SCAN or HSCAN iterations.
func (p *duePair) compareScan(args [][]byte, seed uint64) {
	at := 1
	if strings.EqualFold(string(args[0]), "HSCAN") {
		at = 2
	}
	walk := func(s *keyspace.Space) (items []byte) {
		args := slices.Clone(args)
		if len(args) > at {
			args[at] = []byte("0")
		}
		for {
			got := reply(s, p.now, seed, args)
			_, rest, ok := bytes.Cut(got, []byte("*2\r\n$"))
			if !ok { // an error
				return append(items, got...)
			}
			lines := bytes.SplitN(rest, []byte("\r\n"), 4) // length and cursor, number of items, items
			items = append(items, lines[3]...)
			if args[at] = lines[1]; string(lines[1]) == "0" {
				return items
			}
		}
	}
	if got, want := walk(p.keeps), walk(p.clears); !bytes.Equal(got, want) {
		p.t.Errorf("%q\nwith expired data:    %.500q\nwithout expired data: %.500q", args, got, want)
	}
}

// compareAll compares the visible contents and totals of both Spaces.
func (p *duePair) compareAll() {
	p.t.Helper()
	p.clears.RemoveDue(p.now, 1<<30)
	a, b := p.keeps.Stats(0, p.now), p.clears.Stats(0, p.now)
	if a.Keys != b.Keys || b.Due != 0 {
		p.t.Errorf("%+v where all is kept, %+v without expired data", a, b)
	}
	for slot := range resp.Slots {
		if a, b := p.keeps.CountInSlot(0, slot, p.now), p.clears.CountInSlot(0, slot, p.now); a != b {
			p.t.Errorf("slot %d: %d keys, and %d without expired data", slot, a, b)
		}
	}
	at := keyspace.Instant{Logged: p.now, Now: p.now}
	p.clears.View(0, at).Each(func(e keyspace.Entry) bool {
		key := slices.Clone(e.Key())
		for _, line := range []string{"DUMP", "TYPE", "PEXPIRETIME", "OBJECT ENCODING"} {
			args := append(words(line), key)
			if got, want := reply(p.keeps, p.now, 1, args), reply(p.clears, p.now, 1, args); !bytes.Equal(got, want) {
				p.t.Errorf("%s %q: %.200q and %.200q", line, key, got, want)
			}
		}
		return true
	})
	if a, b := fmt.Sprintf("%q", reply(p.keeps, p.now, 1, words("KEYS *"))), fmt.Sprintf("%q", reply(p.clears, p.now, 1, words("KEYS *"))); a != b {
		p.t.Errorf("KEYS: %s and %s", a, b)
	}
}
