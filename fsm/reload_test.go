package fsm

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/tests/support/gen"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// reloadPair applies one log to two Machines, and replaces the second by its own snapshot after every
// entry. Both must give the same replies, snapshots and sizes.
type reloadPair struct {
	t              *testing.T
	plain, restart *rig
	log            []string // printed on failure
}

func newReloadPair(t *testing.T, version uint64) *reloadPair {
	p := &reloadPair{t: t, plain: &rig{t: t, m: New(), now: start}, restart: &rig{t: t, m: New(), now: start}}
	p.apply(entry.Proposal{System: true, Commands: []entry.Command{system.ClusterInit("reload"), system.ClusterVersion(version)}})
	return p
}

func (p *reloadPair) run(args ...[]byte) string {
	p.t.Helper()
	return p.apply(entry.Proposal{Commands: []entry.Command{{Args: args}}})
}

func (p *reloadPair) apply(proposal entry.Proposal) string {
	p.t.Helper()
	for _, c := range proposal.Commands {
		p.log = append(p.log, fmt.Sprintf("%.40q", c.Args))
	}
	want, got := p.plain.apply(proposal)[0], p.restart.apply(proposal)[0]
	if got != want {
		p.fail("the restored Machine replies %.200q, want %.200q", got, want)
	}
	var data bytes.Buffer
	s := p.restart.m.Snapshot()
	defer s.Release()
	if _, err := s.WriteValidated(&data); err != nil {
		p.fail("%v", err)
	}
	if !bytes.Equal(stream(p.t, p.restart.m), stream(p.t, p.plain.m)) {
		p.fail("the snapshots differ")
	}
	if err := p.restart.m.Restore(&data); err != nil {
		p.fail("%v", err)
	}
	if got, want := p.restart.m.Bytes(), p.plain.m.Bytes(); got != want {
		p.fail("the restored Machine counts %d bytes, want %d", got, want)
	}
	return want
}

func (p *reloadPair) fail(format string, args ...any) {
	p.t.Helper()
	p.t.Fatalf("%s, after:\n%s", fmt.Sprintf(format, args...), strings.Join(p.log, "\n"))
}

// checkBackup restores every collection of a backup.
func (p *reloadPair) checkBackup() {
	p.t.Helper()
	s := p.plain.m.Snapshot()
	defer s.Release()
	var file bytes.Buffer
	_, _ = plainRDB(s, rdbfile.Keys).WriteTo(&file)
	target := newRig(p.t)
	records, err := rdb.NewReader(&file)
	for err == nil {
		var r *rdb.Record
		if r, err = records.Next(); err == nil && r.What == rdb.Value && r.Kind != rdb.String {
			if reply := target.run("RESTORE", "k", "0", string(r.Value), "REPLACE"); reply != "+OK" {
				p.fail("key %.40q of the backup: %s", r.Key, reply)
			}
		}
	}
	if err != io.EOF {
		p.fail("backup: %v", err)
	}
}

// Arguments at the boundaries of the encodings.
var (
	// Sizes at which a varint grows, an encoding changes or a chunk ends.
	boundarySizes   = []int{0, 1, 64, 65, 127, 128, 4095, 4096, 4097, 8191, 8192, 8193, 16383, 16384, 65535, 65536}
	boundaryNumbers = strings.Fields(`0 1 -1 -0 32767 32768 -32769 70368744177663 9223372036854775807 9223372036854775806
		-9223372036854775808 9223372036854775 inf -inf 1e308 -1e308 5e-324`)
	boundaryIDs = strings.Fields(`0-1 1-0 1-1 1-255 1-256 1-18446744073709551615 9223372036854775808-0
		18446744073709551615-0 18446744073709551615-18446744073709551614 18446744073709551615-18446744073709551615`)
)

// boundaryTemplates build and dismantle values in few steps. Placeholders are filled from small
// pools, so that commands collide.
var boundaryTemplates = [][]string{
	{
		"XADD k ID V V", "XADD k ID f V", "XADD k ID f v", "XADD k MINID ID ID f V", "XADD k * f v", "XDEL k ID", "XDEL k ID ID",
		"XTRIM k MINID ID", "XTRIM k MINID ~ ID", "XTRIM k MAXLEN N", "XSETID k ID", "XSETID k ID ENTRIESADDED N MAXDELETEDID 0-1",
		"XGROUP CREATE k V ID MKSTREAM ENTRIESREAD N", "XGROUP CREATE k g 0", "XREADGROUP GROUP g V STREAMS k >",
		"XCLAIM k g V 0 ID TIME N RETRYCOUNT N FORCE LASTID ID", "XGROUP DELCONSUMER k g V", "XACK k g ID", "XINFO STREAM k FULL",
	},
	{
		"HSET k V V", "HSET k f V", "HDEL k V", "HINCRBY k V N", "HPEXPIRE k N FIELDS 2 f V", "HPEXPIREAT k N FIELDS 1 V",
		"HSETEX k PX N FIELDS 1 V V", "HPERSIST k FIELDS 1 V", "PEXPIREAT k N",
	},
	{"SADD k N N", "SADD k V", "SADD j N V", "SREM k N V", "SMOVE k j N", "SPOP k", "SUNIONSTORE k k j", "SDIFFSTORE j k j"},
	{
		"ZADD k N V N V", "ZADD j N V", "ZINCRBY k N V", "ZREM k V", "ZUNIONSTORE k 2 k j WEIGHTS N N", "ZRANGESTORE j k 0 N",
		"ZINTERSTORE j 2 k j WEIGHTS N N AGGREGATE MIN", "ZPOPMIN k", "GEOSEARCHSTORE j k FROMMEMBER V BYRADIUS N km STOREDIST",
	},
	{"RPUSH k V V", "LPUSH k V", "LSET k N V", "LINSERT k BEFORE V V", "LREM k N V", "LTRIM k N N", "LMOVE k j LEFT RIGHT"},
	{"SET V V", "SET k V PX N", "SET k V PXAT N", "APPEND k V", "SETRANGE k N V", "PEXPIRE k N", "SETBIT k N 1", "PFADD j V"},
}

// boundaryGenerator makes writes whose arguments are at boundaries.
type boundaryGenerator struct {
	*rand.Rand
	templates []string
	declared  *gen.Generator // all declared commands
	machine   *Machine       // resolves the commands
	pools     map[string][]string
}

func newBoundaryGenerator(seed uint64, declared *gen.Generator) *boundaryGenerator {
	g := &boundaryGenerator{Rand: rand.New(rand.NewPCG(seed, 29)), declared: declared, machine: New(), pools: map[string][]string{"N": {"0", "1"}}}
	g.templates = boundaryTemplates[max(0, g.IntN(len(boundaryTemplates)+2)-2)] // streams have the most states
	for range 3 {
		size := boundarySizes[g.IntN(len(boundarySizes))]
		g.pools["V"] = append(g.pools["V"], strings.Repeat(string(rune('a'+g.IntN(3))), size))
		g.pools["N"] = append(g.pools["N"], boundaryNumbers[g.IntN(len(boundaryNumbers))])
		g.pools["ID"] = append(g.pools["ID"], boundaryIDs[g.IntN(len(boundaryIDs))])
	}
	declared.Theme()
	return g
}

func (g *boundaryGenerator) pick(pool string) []byte {
	return []byte(g.pools[pool][g.IntN(len(g.pools[pool]))])
}

func (g *boundaryGenerator) command() [][]byte {
	if g.IntN(5) == 0 {
		return g.anyWrite()
	}
	args := words(g.templates[g.IntN(len(g.templates))])
	for i, arg := range args {
		if g.pools[string(arg)] != nil {
			args[i] = g.pick(string(arg))
		}
	}
	return args
}

// anyWrite returns any declared write, with some of its numbers replaced.
func (g *boundaryGenerator) anyWrite() [][]byte {
	for {
		_, args := g.declared.Command()
		if c, err := g.machine.find(args); err != nil || c.Write == nil {
			continue
		}
		for i := range args {
			if _, err := strconv.ParseFloat(string(args[i]), 64); err == nil && g.IntN(3) == 0 {
				args[i] = g.pick("N")
			}
		}
		return args
	}
}

func (g *boundaryGenerator) setting() entry.Proposal {
	s := system.Settings()[g.IntN(len(system.Settings()))]
	n := [...]int64{s.Min, s.Max, 1, 2}[g.IntN(4)]
	if strings.HasSuffix(s.Name, "f-initial-size") { // every new filter would have gigabytes
		n = min(n, 1000)
	}
	return entry.Proposal{System: true, Commands: []entry.Command{system.SettingsSet(system.Value{Name: s.Name, N: n})}}
}

// TestEveryStateLoads runs random writes with boundary arguments at every cluster version: directly, in
// scripts, in scripts that are rolled back, and through DUMP and RESTORE.
func TestEveryStateLoads(t *testing.T) {
	const call, rolledBack = "return redis.pcall(unpack(ARGV))", "redis.pcall(unpack(ARGV)) return ('x'):rep(2^40)"
	declared := gen.New(1, New().Specs(), func(command, _ string) bool { return command != "pfselftest" })
	declared.Near = true
	for seed := range tier.Size[uint64](16, 1000) {
		g, p := newBoundaryGenerator(seed, declared), newReloadPair(t, versionOf(seed))
		p.log = []string{fmt.Sprintf("seed %d, cluster version %d", seed, versionOf(seed))}
		for range 40 {
			p.plain.now += g.Int64N(2)
			p.restart.now, declared.Now = p.plain.now, p.plain.now
			switch g.IntN(12) {
			case 0:
				p.apply(g.setting())
			case 1:
				script := []string{call, rolledBack}[g.IntN(2)]
				p.run(append([][]byte{[]byte("EVAL"), []byte(script), []byte("0")}, g.command()...)...)
			case 2:
				p.apply(entry.Proposal{}) // logs the time, which the read needs
				p.run([]byte("RESTORE"), g.pick("V"), g.pick("N"), p.plain.read0("DUMP", "k"), []byte("REPLACE"))
			default:
				p.run(g.command()...)
			}
		}
		p.checkBackup()
	}
}

// After XSETID has set the last ID back, a new node can begin where an empty one does.
func TestStreamWithRepeatedNodeLoads(t *testing.T) {
	long := strings.Repeat("v", 5000)
	for version, wantNodes := range map[uint64]string{3: ":2", 7: ":2", feature.Newest: ":1"} {
		p := newReloadPair(t, version)
		for _, line := range []string{
			"XADD s 5-0 f a", "XADD s 6-0 f a", "XDEL s 6-0", "XTRIM s MINID 6", "XSETID s 6-0 MAXDELETEDID 0-1", "XSETID s 1-0",
			"XADD s 5-0 f " + long,
		} {
			p.run(words(line)...)
		}
		if got := p.run(words("XINFO STREAM s")...); !strings.Contains(got, "radix-tree-keys "+wantNodes) {
			t.Errorf("version %d: got %.80q, want %s nodes", version, got, wantNodes)
		}
		p.checkBackup()
		p.run(words("XADD s 7-0 f " + long)...) // its node closes the repeated one
	}
}

// Rounding makes the distance between these opposite points NaN.
func TestStoredGeoDistanceLoads(t *testing.T) {
	const center = "-169.99999791383743 -57.36896373876924"
	for _, entries := range []int64{0, math.MaxInt64} {
		for version, want := range map[uint64]string{7: "nan", feature.Newest: "2.0020734"} {
			p := newReloadPair(t, version)
			p.apply(entry.Proposal{System: true, Commands: []entry.Command{system.SettingsSet(system.Value{Name: "zset-max-listpack-entries", N: entries})}})
			p.run(words("GEOADD g 10.000002086162567 57.36896373864194 m 0 0 z 10 10 a 20 20 y")...)
			p.run(words("GEOSEARCHSTORE d g FROMLONLAT " + center + " BYRADIUS 30000 km STOREDIST")...)
			p.run(words("GEORADIUS g " + center + " 30000000 m STOREDIST d")...)
			if got := p.run(words("ZSCORE d m")...); !strings.Contains(got, want) {
				t.Errorf("version %d: got the score %q, want %s", version, got, want)
			}
			p.checkBackup()
			p.run(words("ZADD d 1 b")...)
			p.run(words("ZREM d m")...)
		}
	}
}
