package fsm

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/search/ddl"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// FuzzReplicasAgree applies one random log to two Machines. The proposer runs the original batches,
// including reads, and writes replies. The follower decodes the batches, writes no replies, and is
// restored from its own snapshot at one index. At that index and at the end, their snapshots must
// be identical.
//
// Batch memory is reused, to catch a Machine that retains it. The cluster version may rise during
// the run, and wall clocks move in both directions. Snapshots taken along the way must be unchanged
// at the end. With every other seed of the newest version, the follower's values and pages go cold at random.
func FuzzReplicasAgree(f *testing.F) {
	for seed := range uint64(8) {
		f.Add(seed, uint8(60), uint8(seed*7))
	}
	f.Fuzz(func(t *testing.T, seed uint64, entries, cut uint8) {
		g := newGenerator(seed)
		whole, other := New(), follower{Machine: New()}
		found := &entry.Batch{Version: feature.Newest, Proposals: []entry.Proposal{
			{System: true, Commands: []entry.Command{system.ClusterInit("agree"), system.ClusterVersion(versionOf(seed))}},
		}}
		if seed%4 == 2 {
			other.Machine, _ = tiered(t)
			other.tiering.PageSize = 64 << (seed / 4 % 4 * 2)
			found.Proposals[0].Commands = append(found.Proposals[0].Commands, allowCold)
		}
		var kept []keptSnapshot
		for i := range int(entries) + 1 {
			at := Position{Index: uint64(i + 1), Term: uint64(i/10 + 1)}
			b := found
			if i > 0 {
				g.memory = whole.replies
				if b = g.batch(whole); seed%4 == 2 {
					b.Proposals = append(b.Proposals, g.pagedUnit())
				}
				g.limit(b, whole)
			}
			applyBoth(t, at, b, whole, &other)
			if i == int(cut) {
				other.Machine = restartFollower(t, whole, other.Machine)
			}
			if i%(int(entries)/6+1) == int(cut)%3 {
				kept = append(kept, keptSnapshot{whole.Snapshot(), stream(t, other.Machine)})
			}
		}
		for _, k := range kept {
			k.check(t, func() {})
		}
		if a, b := stream(t, whole), stream(t, other.Machine); !bytes.Equal(a, b) {
			t.Fatalf("replicas diverged, %d and %d bytes, first difference at %d", len(a), len(b), difference(a, b))
		}
	})
}

func versionOf(seed uint64) uint64 {
	if seed%2 == 0 {
		return feature.Newest
	}
	return feature.First + seed/2%feature.Newest
}

// follower is a Machine that receives encoded entries.
type follower struct {
	*Machine
	decoder entry.Decoder
}

func (f *follower) apply(t *testing.T, at Position, data []byte) {
	t.Helper()
	b, err := f.decoder.Decode(data)
	if err != nil {
		t.Fatal(err)
	}
	f.Apply(at, b, nil)
	for i := range data {
		data[i] = '?'
	}
	if f.spiller != nil && b.ID%3 == 0 {
		spillAll(f.Machine)
	}
}

func applyBoth(t *testing.T, at Position, b *entry.Batch, whole *Machine, other *follower) {
	t.Helper()
	data := entry.Append(nil, b)
	writers := make([]*resp.Writer, len(b.Proposals))
	for i := range writers {
		writers[i] = resp.NewWriter(2+i%2, nil)
	}
	cut := whole.Apply(at, b, writers)
	for i, w := range writers {
		p := b.Proposals[i]
		if applied, deferred := cut.Defers(b, i); deferred {
			p.Commands, p.Atomic = p.Commands[:applied], false
		}
		checkReplies(t, &p, w.Bytes())
	}
	other.apply(t, at, data)
	if whole.usageHash != other.usageHash {
		t.Fatalf("replicas did not spend the same on one entry: %.2000q", entry.Append(nil, b))
	}
	if whole.Now() != other.Now() {
		t.Fatalf("clocks at %d and %d", whole.Now(), other.Now())
	}
}

// restartFollower restores the follower from its own snapshot.
func restartFollower(t *testing.T, whole, follower *Machine) *Machine {
	t.Helper()
	data := stream(t, follower)
	if own := stream(t, whole); !bytes.Equal(own, data) {
		t.Fatalf("snapshots differ at byte %d", difference(own, data))
	}
	validated := follower.Snapshot()
	defer validated.Release()
	if _, err := validated.WriteValidated(io.Discard); err != nil {
		t.Fatal(err)
	}
	fresh := follower.NewEmpty()
	if err := fresh.Restore(bytes.NewReader(data)); err != nil {
		t.Fatal(err)
	}
	if again := stream(t, fresh); !bytes.Equal(again, data) {
		t.Fatalf("the snapshot of a restored Machine differs at byte %d", difference(again, data))
	}
	if a, b := follower.Stats().Bytes, fresh.Stats().Bytes; a != b {
		t.Fatalf("%d bytes used before a restore, %d after", a, b)
	}
	fresh.usageHash = follower.usageHash
	return fresh
}

func difference(a, b []byte) int {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return i
		}
	}
	return min(len(a), len(b))
}

// checkReplies checks that every command has exactly one reply. A blocked command may have none.
func checkReplies(t *testing.T, p *entry.Proposal, data []byte) {
	t.Helper()
	if p.Waits && len(data) == 0 {
		return
	}
	want, rest := len(p.Commands), data
	if p.Atomic {
		want = 1
	}
	for range want {
		n := replyLen(rest)
		if n == 0 {
			t.Fatalf("%d replies expected of %v, got %q", want, p.Commands, data)
		}
		rest = rest[n:]
	}
	if len(rest) > 0 {
		t.Fatalf("extra reply %q after the replies to %v", rest, p.Commands)
	}
}

// replyLen returns the length of the first reply in data, or 0.
func replyLen(data []byte) int {
	end := bytes.Index(data, []byte("\r\n"))
	if end < 1 {
		return 0
	}
	n, _ := strconv.Atoi(string(data[1:end]))
	at := end + 2
	switch kind := data[0]; kind {
	case '$', '=':
		if n >= 0 {
			at += n + 2
		}
	case '*', '~', '>', '%':
		if kind == '%' {
			n *= 2
		}
		for range max(n, 0) {
			size := replyLen(data[at:])
			if size == 0 {
				return 0
			}
			at += size
		}
	}
	if at > len(data) {
		return 0
	}
	return at
}

// generator makes batches of commands from the declarations' syntax.
type generator struct {
	sequence int // see pagedCommands
	*rand.Rand
	now        int64
	wallOffset int64
	specs      []*spec.Command
	group      spec.Group        // of the command being generated
	byRank     bool              // the command's ranges are ranks
	memory     *replycache.Store // the proposer's store, for session ids; nil disables prefixes
	sent       []entry.Command   // prefixed commands, for resending
}

func newGenerator(seed uint64) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 1)), now: start}
	for _, c := range table().All() {
		if c.InMachine || c.Name == generic.NameImport { // see prefixed and importing
			continue
		}
		if c.Group == spec.Search && !c.HasKeys() || c.Name == ddl.NameDelDocs { // see TestRandomIndexCommandsAgree
			continue
		}
		if c.Children == nil {
			g.specs = append(g.specs, &c.Command.Command)
			continue
		}
		for _, sub := range c.Children.All() {
			g.specs = append(g.specs, &sub.Command.Command)
		}
	}
	return g
}

// batch makes one entry. m has the versions for WATCH.
func (g *generator) batch(m *Machine) *entry.Batch {
	switch g.IntN(8) {
	case 0:
		g.now -= g.Int64N(1000)
	case 1:
		g.now += g.Int64N(100_000)
	default:
		g.now += g.Int64N(20)
	}
	switch g.IntN(16) {
	case 0:
		g.wallOffset = g.Int64N(200_000) - 100_000
	case 1:
		g.wallOffset += g.Int64N(100) - 50
	}
	b := &entry.Batch{Version: feature.Newest, ID: g.Uint64(), Now: g.now, WallOffset: g.wallOffset}
	switch g.IntN(20) {
	case 0:
		b.Now = 0 // first entry of a term
	case 1:
		b.Version = feature.WallClock - 1 // from a leader that lags in applying its log
	}
	for range g.IntN(6) {
		if g.IntN(40) == 0 {
			b.Proposals = append(b.Proposals, g.system())
			continue
		}
		if g.IntN(4) == 0 {
			ps := g.waiting()
			for i := range ps {
				ps[i].Blocked = ps[i].Waits && g.IntN(2) == 0
			}
			if g.IntN(3) == 0 {
				for i := range ps {
					ps[i].Waits, ps[i].Chain = false, 1
				}
			}
			b.Proposals = append(b.Proposals, ps...)
			continue
		}
		p := entry.Proposal{DB: max(0, g.IntN(6)-3), Atomic: g.IntN(3) == 0}
		for range g.IntN(3) {
			key := g.key()
			version := m.Versions(p.DB, [][]byte{key})[0]
			if g.IntN(4) == 0 {
				version = uint64(g.IntN(100))
			}
			p.Watches = append(p.Watches, entry.Watch{DB: p.DB, Key: key, Version: version})
		}
		for range 1 + g.IntN(4) {
			c := g.command()
			if g.IntN(5) == 0 { // some are invalid
				c.In(g.IntN(keyspace.BaseDatabases+2) - 1)
			}
			if g.IntN(8) == 0 {
				c.Proto = uint8(2 + g.IntN(2))
			}
			p.Commands = append(p.Commands, c)
		}
		if !p.Atomic {
			p.Chain = g.Uint64N(3)
		}
		b.Proposals = append(b.Proposals, p)
	}
	return b
}

// limit gives most entries a budget, often a tight one, and some of them eviction candidates.
func (g *generator) limit(b *entry.Batch, m *Machine) {
	if m.Version() < feature.Budgets || g.IntN(4) == 0 {
		return
	}
	b.Budget.Steps = 1 << g.IntN(30)
	if g.IntN(4) > 0 {
		return
	}
	b.Budget.MaxMemory, b.Budget.Evicts = max(1, m.Bytes()-2000+g.Int64N(4000)), g.IntN(2) == 0
	b.Budget.Threshold = b.Budget.MaxMemory + g.Int64N(2)*1000
	var victims []evict.Victim
	m.WithCandidates(func(c *evict.Candidates) {
		c.Draw = g.Uint64
		c.Sample(0, g.IntN(4), false, func(one evict.Candidate) {
			victims = append(victims, evict.Victim{DB: one.DB, Key: bytes.Clone(one.Key), Version: one.Version})
		})
	})
	b.Proposals = append(b.Proposals, evict.Proposal(victims))
}

// unblockingWrites has a write for each type of value that a client can wait for.
var unblockingWrites = map[string]string{
	"list": "RPUSH k 1 2", "zset": "ZADD k 1 a 2 b", "stream": "XADD k * f v", "TSDB-TYPE": "TS.ADD k * 1",
}

// waiting generates blocking commands, usually followed by a write that unblocks one.
func (g *generator) waiting() (ps []entry.Proposal) {
	db := max(0, g.IntN(6)-3)
	for want := 1 + g.IntN(4); len(ps) < want; {
		c := g.specs[g.IntN(len(g.specs))]
		if c.Flags&spec.Blocking == 0 {
			continue
		}
		call := g.call(c)
		ps = append(ps, entry.Proposal{Waits: true, DB: db, Commands: []entry.Command{call}})
		known, _ := table().Get(call.Args[0])
		if wait, ok := known.Waits(call.Args, 1<<62); ok && len(ps) == want {
			key := string(wait.Keys[g.IntN(len(wait.Keys))])
			fill, ok := unblockingWrites[types.Table().Storage().Name(wait.For)]
			if !ok {
				panic("unblockingWrites has no write for " + c.FullName())
			}
			ps = slices.Insert(ps, 0, entry.Proposal{DB: db, Commands: writes("DEL k")})
			ps = append(ps, entry.Proposal{DB: db, Atomic: g.IntN(2) == 0, Commands: writes(fill)})
			ps[0].Commands[0].Args[1], ps[len(ps)-1].Commands[0].Args[1] = []byte(key), []byte(key)
		}
	}
	return ps
}

func (g *generator) system() entry.Proposal {
	id := "n" + strconv.Itoa(g.IntN(40))
	cmd := system.MemberSet(system.Member{ID: id, Raft: "h:" + strconv.Itoa(g.IntN(9)), RESP: "r", HTTP: "h"})
	token, at := system.HashToken(strconv.Itoa(g.IntN(20))), int64(g.IntN(100))
	switch g.IntN(10) {
	case 0, 1:
		cmd = system.MemberLeft(id)
	case 2:
		cmd = system.Audit("nonce", id)
	case 3, 4:
		cmd = system.TokenAdd(system.Token{Hash: token, Expires: at + 50}, at)
	case 5:
		cmd = system.MemberAdmit(system.Member{ID: id, Raft: "h:1", Dir: strconv.Itoa(g.IntN(3))}, token, at)
	case 8:
		cmd = system.ClusterVersion(feature.First + g.Uint64N(feature.Newest))
	case 7:
		s := system.Settings()[g.IntN(len(system.Settings()))]
		cmd = system.SettingsSet(system.Value{Name: s.Name, N: g.Int64N(80) - 4}) // most settings reject negative values
	case 6:
		if g.IntN(8) == 0 {
			cmd = system.TokensOff()
		}
	}
	return entry.Proposal{System: true, Commands: []entry.Command{cmd}}
}

// command generates one command, usually well-formed.
func (g *generator) command() entry.Command {
	c := g.specs[g.IntN(len(g.specs))]
	switch c.Name {
	case "FLUSHALL", "FLUSHDB", "SWAPDB", // otherwise there would be few keys
		"PFSELFTEST": // otherwise it would take most of the time
		if g.IntN(30) > 0 {
			c = g.specs[g.IntN(len(g.specs))]
		}
	}
	if g.memory != nil && g.IntN(5) == 0 {
		return g.prefixed(g.call(c))
	}
	return g.call(c)
}

// syntaxes caches the arguments of commands by ID. Only one goroutine at a time generates commands.
var syntaxes = map[uint32][]spec.Argument{}

// call generates a call of c.
func (g *generator) call(c *spec.Command) entry.Command {
	g.group, g.byRank = c.Group, g.IntN(2) == 0
	if c.Name == "SORT" || c.Name == "SORT_RO" {
		g.group = []spec.Group{spec.List, spec.SetGroup, spec.SortedSet}[g.IntN(3)]
	}
	var args [][]byte
	if c.Container != "" {
		args = append(args, []byte(c.Container))
	}
	args = append(args, []byte(c.Name))
	if syntaxes[c.ID] == nil {
		syntaxes[c.ID] = c.Arguments()
	}
	args = g.arguments(args, syntaxes[c.ID])
	if c.Container == "FUNCTION" || strings.HasPrefix(c.Name, "FCALL") {
		g.function(c, args)
	} else if c.Group == spec.Scripting && len(c.Syntax) > 0 && c.Name != "FLUSH" && c.Name != "DEBUG" {
		args[1+min(1, len(c.Container))] = g.scripted(c)
	}
	if g.IntN(50) == 0 {
		args = append(args, g.value())
	}
	return entry.Command{Args: args, Read: c.Kind != spec.Write}
}

func (g *generator) arguments(args [][]byte, list []spec.Argument) [][]byte {
	for i := 0; i < len(list); i++ {
		a := &list[i]
		if a.Name == "numkeys" && i+1 < len(list) && list[i+1].Multiple && g.IntN(8) > 0 {
			n := 1 + g.IntN(3)
			args = append(args, strconv.AppendInt(nil, int64(n), 10))
			for range n {
				args = g.argument(args, &list[i+1])
			}
			i++ // the keys
			continue
		}
		if a.Optional && g.IntN(3) > 0 {
			continue
		}
		times := 1
		if a.Multiple {
			times += g.IntN(3)
			if a.Name == "element" { // otherwise more elements would be removed than added
				times += g.IntN(30)
			}
		}
		if i > 0 && strings.HasPrefix(list[i-1].Name, "num") && g.IntN(20) > 0 { // numfields, numkeys
			args[len(args)-1] = strconv.AppendInt(nil, int64(times), 10)
		}
		for n := range times {
			if a.Token != "" && (n == 0 || a.MultipleToken) {
				args = append(args, []byte(a.Token))
			}
			args = g.argument(args, a)
		}
	}
	return args
}

func (g *generator) argument(args [][]byte, a *spec.Argument) [][]byte {
	switch a.Type {
	case spec.PureToken:
		return args
	case spec.Block:
		return g.arguments(args, a.Arguments)
	case spec.OneOf:
		i := g.IntN(len(a.Arguments))
		return g.arguments(args, a.Arguments[i:i+1])
	case spec.Key:
		return append(args, g.key())
	case spec.Integer:
		if g.group == spec.List && g.IntN(3) > 0 {
			return append(args, strconv.AppendInt(nil, g.Int64N(16)-6, 10))
		}
		return append(args, g.integer(a.Name))
	case spec.UnixTime:
		at := g.now + g.wallOffset + g.Int64N(400) - 50
		if g.IntN(2) == 0 {
			at /= 1000
		}
		return append(args, strconv.AppendInt(nil, at, 10))
	case spec.Double:
		if a.Name == "radius" || a.Name == "width" || a.Name == "height" {
			return append(args, strconv.AppendInt(nil, g.Int64N(20_000)-100, 10))
		}
		return append(args, strconv.AppendFloat(nil, float64(g.IntN(1000)-500)/8, 'g', -1, 64))
	case spec.Pattern:
		return append(args, []byte([]string{"*", "k?", "[a-k]*", "k*"}[g.IntN(4)]))
	}
	if g.group == spec.List && (a.Name == "element" || a.Name == "pivot") && g.IntN(3) > 0 {
		return append(args, strconv.AppendInt(nil, g.Int64N(30), 10))
	}
	switch {
	case g.IntN(5) == 0: // sometimes an invalid word
	case a.Name == "serialized-value":
		return append(args, g.payload())
	case a.Name == "field": // from a small pool, so that commands collide
		return append(args, []byte("field"+strconv.Itoa(g.IntN(5))))
	case a.Name == "member":
		return append(args, strconv.AppendInt(nil, g.Int64N(200)*g.Int64N(200)-50, 10))
	case a.Name == "encoding":
		return append(args, []byte([]string{"u1", "u8", "i5", "i64", "u63"}[g.IntN(5)]))
	case a.Name == "lowerbound" || a.Name == "upperbound":
		return append(args, g.integer(a.Name))
	case strings.HasSuffix(a.Name, "-digest"):
		return append(args, []byte("0123456789abcdef"))
	case g.group == spec.SortedSet && (a.Name == "min" || a.Name == "max" || a.Name == "start" || a.Name == "stop"):
		return append(args, g.end())
	}
	if text := g.streamText(a.Name); text != "" && g.IntN(5) > 0 {
		return append(args, []byte(text))
	}
	if g.IntN(2) == 0 {
		return append(args, g.key()) // keys that the syntax does not mark as keys
	}
	return append(args, g.value())
}

// end returns a bound of a sorted-set range. Both bounds of a command are usually of the same kind.
func (g *generator) end() []byte {
	if g.byRank {
		return strconv.AppendInt(nil, g.Int64N(40)-20, 10)
	}
	end := []byte("[(-+"[g.IntN(4):][:1])
	if end[0] == '[' || end[0] == '(' {
		end = strconv.AppendInt(end, g.Int64N(40_000), 10)
	}
	return end
}

// streamText returns an ID or a name in a stream, or "" if the argument is something
// else.
func (g *generator) streamText(name string) string {
	if g.group != spec.Stream {
		return ""
	}
	ms := strconv.FormatInt(g.now-g.Int64N(3)*g.Int64N(30), 10)
	switch name {
	case "id", "last-id", "max_deleted_entry_id", "start", "end":
		return [...]string{"-", "+", ">", "$", "0", ms + "-*", ms + "-" + strconv.Itoa(g.IntN(6)), ms + "-0", ms}[g.IntN(9)]
	case "threshold":
		return [...]string{ms, strconv.Itoa(g.IntN(20))}[g.IntN(2)]
	case "group", "groupname", "consumer", "consumername":
		return name[:1] + strconv.Itoa(g.IntN(3))
	case "min-idle-time":
		return strconv.Itoa(g.IntN(2) * 100)
	}
	return ""
}

// key returns a key from a small pool, so that commands collide. Some keys share a slot. The key
// usually has the type of the command's group.
func (g *generator) key() []byte {
	group := g.group
	if group == spec.Generic && g.IntN(8) < 3 {
		group = []spec.Group{spec.Hash, spec.SetGroup, spec.SortedSet, spec.HyperLogLog, spec.List, spec.Stream}[g.IntN(6)]
	}
	switch group {
	case spec.Hash, spec.SetGroup, spec.HyperLogLog, spec.SortedSet, spec.Geo, spec.List, spec.Stream:
		if group == spec.Geo {
			group = spec.SortedSet
		}
		if g.IntN(4) > 0 {
			return []byte(string(group) + strconv.Itoa(g.IntN(4)))
		}
	}
	if g.IntN(4) == 0 {
		return []byte("{a}" + strconv.Itoa(g.IntN(4)))
	}
	return []byte("k" + strconv.Itoa(g.IntN(20)))
}

func (g *generator) integer(name string) []byte {
	switch {
	case name == "db" || name == "destination-db" || name == "index1" || name == "index2":
		return strconv.AppendInt(nil, g.Int64N(4), 10)
	case name == "ttl" && g.IntN(2) == 0:
		return []byte("0")
	case g.IntN(10) == 0:
		return strconv.AppendInt(nil, int64(g.Uint64()), 10)
	case name == "bit", name == "value":
		return strconv.AppendInt(nil, g.Int64N(2), 10)
	case name == "offset" && g.IntN(3) == 0:
		return strconv.AppendInt(nil, g.Int64N(200_000), 10)
	}
	return strconv.AppendInt(nil, g.Int64N(130)-10, 10)
}

// value returns a number, a short string, or a string too long to be stored in its entry.
func (g *generator) value() []byte {
	switch g.IntN(6) {
	case 0:
		return strconv.AppendInt(nil, g.Int64N(1000), 10)
	case 1:
		return bytes.Repeat([]byte{byte(g.IntN(256))}, g.IntN(9000))
	case 2:
		return bytes.Repeat([]byte{byte('a' + g.IntN(26))}, g.IntN(150_000))
	}
	return binary.BigEndian.AppendUint32(nil, g.Uint32())
}
