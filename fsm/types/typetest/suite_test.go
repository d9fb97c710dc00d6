package typetest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/snapshot"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/gen"
)

func TestEveryType(t *testing.T) {
	for _, row := range types.Table().Rows() {
		s, ok := samples[row.Name]
		if !ok {
			t.Fatalf("type %s needs an entry in samples", row.Name)
		}
		t.Run(row.Name, func(t *testing.T) { conforms(t, types.Table(), row, s) })
	}
}

// sizes are the numbers of members that each check uses. TestEveryTypeWithManyMembers covers the largest forms.
var sizes = []int{1, 20, 150}

var checks = []struct {
	name string
	run  func(*subject)
}{
	{"declarations", (*subject).declarations},
	{"snapshots", (*subject).snapshots},
	{"damaged snapshots", (*subject).damagedSnapshots},
	{"dump and restore", (*subject).dumpAndRestore},
	{"backups", (*subject).backups},
	{"slot moves", (*subject).slotMoves},
	{"undo", (*subject).undo},
	{"clone isolation", (*subject).cloneIsolation},
	{"memory accounting", (*subject).memoryAccounting},
	{"change feed", (*subject).changeFeed},
	{"replica", (*subject).replica},
	{"last member", (*subject).lastMember},
	{"inline storage", (*subject).inlineStorage},
}

func conforms(t *testing.T, table *datatype.Table, row datatype.Type, s sample) {
	for _, c := range checks {
		t.Run(c.name, func(t *testing.T) {
			if err := check(table, row, s, c.run); err != nil {
				t.Error(err)
			}
		})
	}
}

// check runs one check at every size.
func check(table *datatype.Table, row datatype.Type, s sample, run func(*subject)) (err error) {
	size := 0
	defer func() {
		switch r := recover().(type) {
		case nil:
		case failure:
			err = fmt.Errorf("with %d members: %s", size, r)
		default:
			panic(r)
		}
	}()
	for _, size = range sizes {
		sub := &subject{
			node: newNode(table, shard.Home, 70_000, feature.Newest), row: row, sample: s, size: size,
			random: rand.New(rand.NewPCG(uint64(size), 1)),
		}
		sub.fill("k")
		run(sub)
	}
	return nil
}

// subject is a node whose key k holds a value of the type under test.
type subject struct {
	*node
	sample
	row    datatype.Type
	size   int
	random *rand.Rand
}

var placeholder = regexp.MustCompile(`\bKEY\b|\bI\b|(\b|\d)N\b`)

// placeholders caches the matches of placeholder by text.
var placeholders = map[string][][]int{}

// expand returns the commands of a sample for a key and a member.
func (s *subject) expand(text, key string, i int) []entry.Command {
	if placeholders[text] == nil {
		placeholders[text] = placeholder.FindAllStringIndex(text, -1)
	}
	expanded, end := "", 0
	for _, at := range placeholders[text] {
		switch word := text[at[0]:at[1]]; word {
		case "KEY":
			expanded += text[end:at[0]] + key
		case "I":
			expanded += text[end:at[0]] + strconv.Itoa(i)
		default:
			expanded += text[end:at[1]-1] + strconv.Itoa(s.random.IntN(100))
		}
		end = at[1]
	}
	return parse(expanded + text[end:])
}

func (s *subject) fill(key string) {
	var commands []entry.Command
	for i := range s.size {
		commands = append(commands, s.expand(s.add, key, i+1)...)
	}
	s.do(append(commands, call("PEXPIREAT", key, strconv.Itoa(wall+1e9)))...)
	same("the type", s.read("TYPE "+key), "+"+s.row.Name+"\r\n")
}

// someEdits returns each edit of the sample a few times.
func (s *subject) someEdits(key string) (commands []entry.Command) {
	for range 3 {
		for _, edit := range s.edits {
			commands = append(commands, s.expand(edit, key, 0)...)
		}
	}
	return commands
}

// edit changes a key, which its digest must show.
func (s *subject) edit(key string) {
	before := s.content(key)
	if s.do(s.someEdits(key)...); s.content(key) == before {
		fail("the edits did not change the digest")
	}
}

// anyCommands applies random calls of all the type's commands, many of them to k.
func (s *subject) anyCommands(n int) {
	specs := slices.DeleteFunc(s.Specs(), func(c spec.Command) bool {
		return !slices.ContainsFunc(s.row.Commands, func(own command.Command) bool { return own.Name == c.Name })
	})
	g := gen.New(s.random.Uint64(), specs, func(name, _ string) bool { return name != "pfselftest" })
	g.Now = wall
	for range n {
		_, args := g.Command()
		c, err := s.Lookup(args)
		if err != nil || c.Kind != spec.Write {
			continue
		}
		if keys, _ := spec.Keys(nil, c, args); len(keys) > 0 && g.IntN(2) == 0 {
			args[keys[len(keys)-1].Pos] = []byte("k")
		}
		s.do(entry.Command{Args: args})
	}
}

// other returns an empty node of another cluster, with another hash key and log time.
func (s *subject) other() *node { return newNode(s.Types(), "other", -3_600_000, feature.Newest) }

func (s *subject) declarations() {
	old := newNode(s.Types(), "old", 0, max(s.row.From, 2)-1)
	for _, top := range s.row.Commands {
		for _, c := range append(slices.Clone(top.Sub), top) {
			if _, declared := c.Effect(); c.Write != nil && !declared {
				fail("%s writes but declares no Effects", c.Name)
			}
			if c.Waits != nil && s.row.Signals == keyspace.NoSignals {
				fail("%s blocks, but the type has no Signals", c.Name)
			}
		}
		if reply := old.do(call(top.Name)); s.row.From > 0 && !strings.HasPrefix(reply, "-ERR unknown command") {
			fail("%s below cluster version %d: %s", top.Name, s.row.From, reply)
		}
	}
	if reply := old.do(call("RESTORE", "k", "0", s.dump("k"))); s.row.From > 0 && !strings.HasPrefix(reply, "-") {
		fail("RESTORE below cluster version %d: %s", s.row.From, reply)
	}
}

// A loaded value equals the original, and behaves like it from then on.
func (s *subject) snapshots() {
	s.fill("second") // a Loader is reused
	for range 3 {
		loaded := s.reloaded()
		loaded.sameAs(s.node, "after loading")
		same("the loaded value", loaded.state("k"), s.state("k"))
		s.edit("k")
		loaded.replay(s.node, len(s.log))
		loaded.sameAs(s.node, "after editing the loaded value")
	}
	s.edit("k")
	want := s.content("k")
	must(s.Rebootstrap("another hash key", nil))
	same("after Rebootstrap", s.content("k"), want)
}

// The Validator and both Loaders agree on damaged parts, and none panics.
func (s *subject) damagedSnapshots() {
	s.edit("k")
	loaded, err := snapshot.Read(strings.NewReader(encode(s.Snapshot())), s.Types().Storage())
	must(err)
	e, _ := loaded.Space.View(0, keyspace.Instant{}).Peek([]byte("k"))
	value, isCollection := datatype.Of(e)
	if !isCollection {
		return // package snapshot decodes strings itself
	}
	var parts [][]byte
	must(value.Parts(func(part []byte) error {
		parts = append(parts, bytes.Clone(part))
		return nil
	}))
	accepts := func(l keyspace.Loader, err error, parts [][]byte) bool {
		must(err)
		if slices.ContainsFunc(parts, func(part []byte) bool { return l.Add(part) != nil }) {
			return false
		}
		_, err = l.Done()
		return err == nil
	}
	for try := range 30 {
		damaged, i := slices.Clone(parts), s.random.IntN(len(parts))
		switch damaged[i] = bytes.Clone(parts[i]); {
		case try == 0:
		case try%3 == 0:
			damaged[i] = damaged[i][:1+s.random.IntN(len(damaged[i]))]
		default:
			damaged[i][s.random.IntN(len(damaged[i]))] ^= 1 << s.random.IntN(8)
		}
		l, err := loaded.Space.NewRun().Loader(s.row.ID)
		loads := accepts(l, err, damaged)
		l, err = loaded.Space.NewValidator().Loader(s.row.ID)
		validates := accepts(l, err, damaged)
		l, err = loaded.Space.NewArrivalLoader(s.row.ID, 0)
		if arrives := accepts(l, err, damaged); loads != validates || loads != arrives || try == 0 && !loads {
			fail("with part %q as %q: loads %v, validates %v, arrives %v", parts[i], damaged[i], loads, validates, arrives)
		}
	}
}

func (s *subject) dumpAndRestore() {
	to := s.other()
	for range 2 {
		payload := s.dump("k")
		to.do(call("DEL", "k"))
		restore := call("RESTORE", "k", strconv.Itoa(wall+1e9), payload, "ABSTTL")
		predicted := to.Growth(0, restore.Args)
		same("RESTORE", to.do(restore), "+OK\r\n")
		same("the restored value", to.content("k"), s.content("k"))
		if to.Bytes() > predicted {
			fail("RESTORE added %d bytes, but predicted at most %d", to.Bytes(), predicted)
		}
		const footer = 10
		cut := rdb.Seal([]byte(payload[:len(payload)-footer-1]), binary.LittleEndian.Uint16([]byte(payload[len(payload)-footer:])))
		same("RESTORE of a truncated value", to.do(call("RESTORE", "cut", "0", string(cut))), "-"+string(resp.ErrBadFormat)+"\r\n")
		s.edit("k")
	}
}

// A backup restores the value as it was when the backup began.
func (s *subject) backups() {
	s.edit("k")
	want, snap := s.content("k"), s.Snapshot()
	defer snap.Release()
	s.edit("k")
	file, err := snap.RDB(rdbfile.Options{Content: rdbfile.All})
	must(err)
	var b bytes.Buffer
	_, err = file.WriteTo(&b)
	must(err)
	records, err := rdb.NewReader(&b, s.Types().Modules()...)
	must(err)
	to := s.other()
	for r, err := records.Next(); err != io.EOF; r, err = records.Next() {
		switch must(err); {
		case r.What != rdb.Value:
		case r.Kind == rdb.String:
			to.do(call("SET", string(r.Key), string(r.Value), "PXAT", fmt.Sprint(r.Expires)))
		default:
			to.do(call("RESTORE", string(r.Key), fmt.Sprint(r.Expires), string(r.Value), "ABSTTL"))
		}
	}
	same("the value from the backup", to.content("k"), want)
}

// A value that is edited while it moves arrives whole, in a group with another log time.
func (s *subject) slotMoves() {
	to, want := s.other(), ""
	s.edit("k")
	s.moveAll(to, func() {
		s.edit("k")
		want = s.content("k")
	})
	same("the moved value", to.content("k"), want)
	to.sameAs(to.reloaded(), "the target after the move")
	if s.row.Inlines && s.size == sizes[0] {
		s.movesAcrossInlineLimit()
	}
}

// A transaction that exceeds a limit leaves no trace, with and without an open snapshot.
func (s *subject) undo() {
	for round := range 4 {
		if round%2 == 1 {
			defer s.Snapshot().Release()
		}
		want := s.state("k")
		commands := slices.Concat(s.someEdits("k"), s.expand(s.add, "new", 1))
		if round >= 2 {
			commands = slices.Concat(commands, parse("COPY k copy"), s.someEdits("k"), s.someEdits("copy"), parse("DEL k"))
		}
		s.rollBack(commands)
		same("after the rollback", s.state("k"), want)
		s.edit("k")
		s.sameAs(s.reloaded(), "after the rollback")
	}
}

func (s *subject) cloneIsolation() {
	s.edit("k")
	want, open := encode(s.Snapshot()), s.Snapshot()
	s.edit("k")
	same("a snapshot that was open during edits", encode(open), want)

	s.do(parse("COPY k copy")...)
	same("the copy", s.content("copy"), s.content("k"))
	for _, pair := range [][2]string{{"k", "copy"}, {"copy", "k"}, {"k", "copy"}} {
		want := s.state(pair[1])
		s.edit(pair[0])
		same(pair[1]+" after edits of "+pair[0], s.state(pair[1]), want)
	}
}

// The accounted size is near the real memory, and returns to 0.
func (s *subject) memoryAccounting() {
	s.edit("k")
	s.sameAs(s.reloaded(), "after edits")
	if s.size == slices.Max(sizes) && tiering == nil { // the heap also holds the files of a tiered node
		payload := s.dump("k")
		copies := max(30, 1<<20/len(payload)) // enough to outweigh the noise in the heap's size
		restore := call("RESTORE", "", "0", payload)
		to := s.other()
		to.do(parse("SET first key")...) // allocates what a database needs only once
		counted, real := to.Bytes(), heapBytes()
		for i := range copies {
			restore.Args[1] = strconv.AppendInt(nil, int64(i), 10)
			to.do(restore)
		}
		to.log = nil
		if counted, real = to.Bytes()-counted, heapBytes()-real; real > 2*counted || counted > 2*real {
			fail("%d copies count as %d bytes, but take %d", copies, counted, real)
		}
		runtime.KeepAlive(to)
	}
	if s.do(call("DEL", "k")); s.Bytes() != 0 {
		fail("%d bytes remain after DEL", s.Bytes())
	}
}

func heapBytes() int64 {
	runtime.GC()
	runtime.GC() // a sync.Pool survives one collection
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// The changes name the type, and reproduce the value on a server that runs them.
func (s *subject) changeFeed() {
	s.EnableBacklog(16 << 20)
	start, feed, err := s.Follow(backlog.Options{})
	must(err)
	start.Release()
	defer feed.Close()
	to := s.other()
	follow := func(what string, onlyOwnType bool) {
		for c, err := feed.Next(); c != nil || err != nil; c, err = feed.Next() {
			must(err)
			if name := s.Types().Storage().Name(keyspace.Type(c.Type)); onlyOwnType && name != s.row.Name {
				fail("%s: a change has the type %q: %.100q", what, name, c.RESP)
			}
			if reply := to.do(entry.Command{Args: c.Args(nil)}); strings.HasPrefix(reply, "-") {
				fail("%s: %.100q: %s", what, c.RESP, reply)
			}
		}
		same(what, to.content("k"), s.content("k"))
	}
	rewrite := func() { // Redis 7.0 cannot read this payload, so the feed carries the value in commands
		const footer, redis88 = 10, 14
		payload := s.dump("k")
		payload = string(rdb.Seal([]byte(payload[:len(payload)-footer]), redis88))
		same("RESTORE", s.do(call("RESTORE", "k", strconv.Itoa(wall+2e9), payload, "REPLACE", "ABSTTL")), "+OK\r\n")
	}
	rewrite()
	follow("a new value", true)
	s.edit("k")
	follow("edits", true)
	to.do(s.expand(s.add, "k", 1_000_000)...)
	rewrite()
	follow("a value that replaces another", true)
	s.anyCommands(200)
	follow("random commands", false)
}

// A replica without clients or a backlog, which restarts from its snapshots, stays equal to the leader.
func (s *subject) replica() {
	s.EnableBacklog(1 << 20)
	replica := &node{Machine: newMachine(s.Types())}
	for range 4 {
		s.do(s.someEdits("k")...)
		s.anyCommands(100)
		replica.replay(s.node, len(s.log))
		replica.sameAs(s.node, "the replica")
		replica = replica.reloaded()
	}
}

// An empty collection is removed, unless its type keeps it. Then it survives a snapshot and RESTORE.
func (s *subject) lastMember() {
	if s.row.ID == keyspace.String {
		return // an empty string is an ordinary value
	}
	var commands []entry.Command
	for i := range s.size {
		commands = append(commands, s.expand(s.drain, "k", i+1)...)
	}
	s.do(commands...)
	if exists := s.read("EXISTS k") == ":1\r\n"; exists != s.row.KeepEmpty {
		fail("the key exists: %v", exists)
	}
	s.sameAs(s.reloaded(), "without members")
	if s.row.KeepEmpty {
		same("RESTORE", s.do(call("RESTORE", "copy", "0", s.dump("k")), call("EXISTS", "copy")), "+OK\r\n:1\r\n")
	}
}
