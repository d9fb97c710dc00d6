//go:build integration

package fsm

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// FuzzMovesAgree passes slots among three groups with different log times, while random commands run. The groups
// must answer as a single Machine does. Followers are restored from snapshots and promoted at random, and must
// stay identical to their leaders. With odd seeds, the groups' values go cold at random.
func FuzzMovesAgree(f *testing.F) {
	for seed := range uint64(tier.Size(2, 24)) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		z := &moveFuzzer{moveRig: newMoveRig(t), gen: newGenerator(seed)}
		z.single = z.newGroup(shard.Home, 0)
		if seed%2 == 1 {
			z.enableTiering()
		}
		for range 4000 {
			z.act()
		}
		for z.move != nil {
			z.advance()
		}
		z.compareKeys()
		total := int64(0)
		for _, g := range z.groups {
			g.release(shard.All())
			g.idle()
			g.restart()
			total += g.m.Bytes()
		}
		if z.single.idle(); total != z.single.m.Bytes() {
			t.Errorf("the groups hold %d bytes, want %d", total, z.single.m.Bytes())
		}
	})
}

type moveFuzzer struct {
	*moveRig
	gen    *generator
	single *moveGroup
	move   *slotMove
	tag    string   // of the last move
	steps  []func() // what remains of the move
}

func (z *moveFuzzer) enableTiering() {
	for _, g := range z.groups {
		g.m.SetTiering((&memoryStore{pageSize: 256}).tiering(z.t))
		g.follower.SetTiering((&memoryStore{pageSize: 256}).tiering(z.t))
		g.system(allowCold)
	}
	z.single.system(allowCold)
}

func (z *moveFuzzer) act() {
	switch g, n := z.groups[z.gen.IntN(len(z.groups))], z.gen.IntN(200); {
	case n < 40:
		z.advance()
	case n < 50:
		z.wall += z.gen.Int64N(2 << z.gen.IntN(10))
	case n < 52:
		g.restart()
		if z.move == nil || z.move.from != g {
			g.m, g.follower.Machine = g.follower.Machine, g.m
		}
	case n < 53:
		z.compareKeys()
	case n < 70 && g.m.spiller != nil:
		spillAll(g.m)
	default:
		z.runCommand()
	}
}

func (z *moveFuzzer) randomTag() string { return "{" + "abcd"[z.gen.IntN(4):][:1] + "}" }

// owner returns the group that accepts writes to a key, or nil.
func (z *moveFuzzer) owner(key string) *moveGroup {
	for _, g := range z.groups {
		if g.m.Shards().Access(resp.Slot(key)) == shard.Served {
			return g
		}
	}
	return nil
}

// advance starts, continues or cancels a move.
func (z *moveFuzzer) advance() {
	switch v := z.move; {
	case v == nil:
		z.tag = z.randomTag()
		if from, to := z.owner(z.tag), z.groups[z.gen.IntN(len(z.groups))]; from != to {
			v = from.open(to, slotsOfTag(z.tag))
			z.move, z.steps = v, []func(){v.catchUp, v.freeze, v.seal, v.give, v.take}
		}
	case len(z.steps) > 1 && z.gen.IntN(60) == 0:
		v.cancel()
		z.move = nil
	case len(z.steps) > 3 && z.gen.IntN(5) > 0:
		v.copy(1 + z.gen.IntN(2<<z.gen.IntN(18)))
	default:
		z.steps[0]()
		if z.steps = z.steps[1:]; len(z.steps) == 0 {
			z.move = nil
			z.compareValues()
		}
	}
}

// statefulLines build state that random commands rarely reach. # stands for a small number.
var statefulLines = []string{
	"XGROUP CREATE stream0 g# 0 MKSTREAM", "XADD stream0 * f #", "XADD stream0 IDMP p# i# * f v",
	"XREADGROUP GROUP g# c# COUNT 2 STREAMS stream0 >", "XREADGROUP GROUP g# c# STREAMS stream0 0",
	"XREADGROUP GROUP g# c# COUNT 1 CLAIM 1# STREAMS stream0 >", "XAUTOCLAIM stream0 g# c# 1## 0 COUNT 1",
	"XADD stream1 1-* f v", "XGROUP CREATE stream1 g0 0", "XREADGROUP GROUP g0 c# STREAMS stream1 >",
	"XACK stream1 g0 1-#", "XNACK stream1 g0 FAIL IDS 1 1-#",
	"HSETEX hash# PX 1### FIELDS 1 field# v", "HSETEX hash0 PX 1## FIELDS 1 field# " + strings.Repeat("v", 70),
}

// command returns a random command whose keys all have the given hash tag.
func (z *moveFuzzer) command(tag string) entry.Command {
	for z.gen.now = z.wall; ; {
		cmd := z.gen.command()
		if z.gen.IntN(3) == 0 {
			line := statefulLines[z.gen.IntN(len(statefulLines))]
			for strings.Contains(line, "#") {
				line = strings.Replace(line, "#", strconv.Itoa(z.gen.IntN(3)), 1)
			}
			cmd = writes(line)[0]
		}
		c, err := table().Find(cmd.Args, z.single.m.Version())
		if err != nil || c.Script != nil { // generated scripts use undeclared keys
			continue
		}
		keys, _ := spec.Keys(nil, &c.Command.Command, cmd.Args)
		for _, k := range keys {
			cmd.Args[k.Pos] = append([]byte(tag), cmd.Args[k.Pos]...)
		}
		if len(keys) > 0 {
			return cmd
		}
	}
}

func (z *moveFuzzer) runCommand() {
	tag := z.randomTag()
	if z.move != nil && z.gen.IntN(2) == 0 {
		tag = z.tag
	}
	if g := z.owner(tag); g != nil {
		db := []int{0, 0, 0, 0, 1, BaseDatabases - 1}[z.gen.IntN(6)]
		z.compare(g, entry.Proposal{DB: db, Commands: []entry.Command{z.command(tag)}})
	}
}

func (z *moveFuzzer) compare(g *moveGroup, p entry.Proposal) {
	z.seed++
	if got, want := g.apply(p), z.single.apply(p); got != want {
		at := max(difference([]byte(got), []byte(want))-100, 0)
		z.t.Fatalf("%.60q in group %s, from byte %d:\n got %.300q\nwant %.300q", p.Commands[0].Args, g.name, at, got[at:], want[at:])
	}
}

// compareValues checks the keys that have just moved.
func (z *moveFuzzer) compareValues() {
	z.single.apply()
	for db := range BaseDatabases {
		for _, key := range z.single.keyNames(db) {
			if !strings.HasPrefix(key, z.tag) {
				continue
			}
			cmds := writes("DUMP ?", "OBJECT ENCODING ?", "PTTL ?", "PEXPIRETIME ?", "XINFO STREAM ? FULL COUNT 0")
			for _, c := range cmds {
				c.Args[slices.IndexFunc(c.Args, func(arg []byte) bool { return arg[0] == '?' })] = []byte(key)
			}
			z.compare(z.owner(key), entry.Proposal{DB: db, Commands: cmds})
		}
	}
}

// compareKeys checks that each group shows exactly the keys of its slots.
func (z *moveFuzzer) compareKeys() {
	z.single.apply()
	for _, g := range z.groups {
		g.apply()
		held := g.m.Shards().Held()
		for db, stats := range g.m.Stats().Databases {
			want := slices.DeleteFunc(z.single.keyNames(db), func(key string) bool { return held.At(resp.Slot(key)).Group == "" })
			if got := g.keyNames(db); !slices.Equal(got, want) || stats.Keys != len(want) {
				z.t.Fatalf("group %s counts %d keys in database %d:\n got %.40q\nwant %.40q", g.name, stats.Keys, db, got, want)
			}
		}
	}
}
