package typetest

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// failure is the panic value with which a check fails. Checks do not use a testing.T, so that a test can expect
// them to fail.
type failure string

func fail(format string, args ...any) { panic(failure(fmt.Sprintf(format, args...))) }

func must(err error) {
	if err != nil {
		fail("%v", err)
	}
}

func same(what, got, want string) {
	if got != want {
		fail("%s:\n got %.300q\nwant %.300q", what, got, want)
	}
}

// wall is the wall-clock time of every entry.
const wall = 1_700_000_000_000

// node is a Machine with a log of its own.
type node struct {
	*fsm.Machine
	name  string
	ahead int64 // log time minus wall-clock time
	log   [][]byte

	maxMemory int64 // 0 for 32 MiB
}

func newNode(table *datatype.Table, name string, ahead int64, version uint64) *node {
	n := &node{Machine: newMachine(table), name: name, ahead: ahead}
	n.system(system.ClusterInit(name), system.ClusterVersion(version))
	if tiering != nil && version >= feature.ColdValues {
		n.system(system.SettingsSet(system.Value{Name: system.ColdValues, N: 1}))
	}
	return n
}

// apply logs a proposal and returns its replies.
func (n *node) apply(p entry.Proposal) string {
	maxMemory := cmp.Or(n.maxMemory, 32<<20)
	index := n.Applied().Index + 1
	b := &entry.Batch{
		Version: feature.Newest, ID: index, Now: wall + n.ahead, WallOffset: -n.ahead, Proposals: []entry.Proposal{p},
		Budget: entry.Limits{Steps: 1 << 40, MaxMemory: maxMemory, Threshold: maxMemory},
	}
	n.log = append(n.log, entry.Append(nil, b))
	w := resp.NewWriter(2, nil)
	n.Apply(fsm.Position{Index: index, Term: 1}, b, []*resp.Writer{w})
	tiering.spill(n.Machine)
	return string(w.Bytes())
}

func (n *node) system(commands ...entry.Command) {
	if reply := n.apply(entry.Proposal{System: true, Commands: commands}); strings.HasPrefix(reply, "-") {
		fail("%.40q: %s", commands[0].Args, reply)
	}
}

func call(words ...string) (c entry.Command) {
	for _, word := range words {
		c.Args = append(c.Args, []byte(word))
	}
	return c
}

// parse splits text into commands at semicolons, and into arguments at spaces.
func parse(text string) (commands []entry.Command) {
	for line := range strings.SplitSeq(text, ";") {
		commands = append(commands, call(strings.Fields(line)...))
	}
	return commands
}

func (n *node) do(commands ...entry.Command) string {
	return n.apply(entry.Proposal{Commands: commands})
}

func (n *node) read(text string) string {
	w := resp.NewWriter(2, nil)
	must(n.Read(&entry.Proposal{Commands: parse(text)}, n.Now(), w))
	return string(w.Bytes())
}

// content describes what any server that has the key must agree on.
func (n *node) content(key string) string {
	return n.read(strings.ReplaceAll("TYPE KEY; DEBUG DIGEST-VALUE KEY; PEXPIRETIME KEY", "KEY", key))
}

// state describes what the replicas of one group must agree on.
func (n *node) state(key string) string {
	return n.content(key) + n.read(strings.ReplaceAll("OBJECT ENCODING KEY; MEMORY USAGE KEY; DUMP KEY", "KEY", key))
}

func (n *node) dump(key string) string {
	_, payload, _ := strings.Cut(n.read("DUMP "+key), "\r\n")
	return strings.TrimSuffix(payload, "\r\n")
}

// encode returns the bytes of s, which it validates and releases.
func encode(s *fsm.Snapshot) string {
	defer s.Release()
	var b strings.Builder
	_, err := s.WriteValidated(&b)
	must(err)
	return b.String()
}

// reloaded returns a node that has loaded a snapshot of n.
func (n *node) reloaded() *node {
	r := &node{Machine: newMachine(n.Types()), name: n.name, ahead: n.ahead}
	must(r.Restore(strings.NewReader(encode(n.Snapshot()))))
	return r
}

// replay applies the entries of the leader's log that n lacks, up to the given index.
func (n *node) replay(leader *node, last int) {
	for _, data := range leader.log[n.Applied().Index:last] {
		b, err := entry.Decode(data)
		must(err)
		n.Apply(fsm.Position{Index: n.Applied().Index + 1, Term: 1}, b, nil)
		tiering.spill(n.Machine)
	}
}

func (n *node) sameAs(other *node, what string) {
	if n.Digest() != other.Digest() || n.Bytes() != other.Bytes() {
		fail("%s: the snapshots differ, or the sizes: %d and %d", what, n.Bytes(), other.Bytes())
	}
}

func (n *node) step(s shard.Step) { n.system(s.Command()) }

// moveAll moves all slots from n, which must be the home group, to an empty node. It calls between after each
// of the first passes over the keys.
func (n *node) moveAll(to *node, between func()) {
	for _, g := range []*node{n, to} {
		g.system(system.SettingsSet(system.Value{Name: system.CrossSlot, N: system.CrossSlotRefuse}))
	}
	groups := shard.Initial(n.name).Map
	groups.Revision++
	groups.Put(shard.Group{Name: n.name, ID: n.name})
	groups.Put(shard.Group{Name: to.name, ID: to.name})
	n.step(shard.Step{Op: shard.Configure, Map: groups})
	to.step(shard.Step{Op: shard.Await, Name: to.name})
	to.step(shard.Step{Op: shard.Enroll, Map: groups})
	to.system(entry.Command{Args: global.Step{Patch: n.Common().Diff(to.Common().Manifest())}.Args()})

	slots := shard.Range{Last: resp.Slots - 1}
	n.step(shard.Step{Op: shard.Open, Move: shard.Move{ID: 1, Slots: slots, Target: to.name}})
	move := n.Shards().Out.Move
	to.step(shard.Step{Op: shard.Expect, Move: move, Stamp: n.Shards().Out.Stamp})
	keys, seq := n.ExportKeys(slots), uint64(1)
	defer keys.Close()
	send := func() {
		for ; ; seq++ {
			payload, err := keys.Next(10_000)
			if must(err); len(payload) == 0 {
				return
			}
			to.step(shard.Step{Op: shard.Copy, Move: move, Seq: seq, Keys: payload})
		}
	}
	for range 4 {
		send()
		to.sameAs(to.reloaded(), "the target during the move")
		between()
	}
	n.step(shard.Step{Op: shard.Freeze, Move: move})
	send()
	to.step(shard.Step{Op: shard.Seal, Move: move, Seq: seq})
	n.step(shard.Step{Op: shard.Give, Move: move})
	to.step(shard.Step{Op: shard.Take, Move: move, Stamp: n.Shards().Out.Stamp})
}

// prototypes share their command tables, which take longer to build than most checks.
var prototypes = map[*datatype.Table]*fsm.Machine{}

func newMachine(table *datatype.Table) *fsm.Machine {
	if prototypes[table] == nil {
		prototypes[table] = fsm.NewWith(table)
	}
	return tiering.enable(prototypes[table].NewEmpty())
}
