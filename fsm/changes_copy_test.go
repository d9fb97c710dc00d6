package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// These tests apply a generated log and replay its effects on a copy that expires nothing.
// EFFECTS_SEEDS sets the number of logs.

// future is the start time of the logs, late enough that a real Redis never reaches their
// deadlines.
const future = int64(4_000_000_000_000)

func effectSeeds(usual int) uint64 {
	if n, err := strconv.ParseUint(os.Getenv("EFFECTS_SEEDS"), 10, 64); err == nil {
		return n
	}
	return uint64(usual)
}

// dataCopy is a Machine or a real server.
type dataCopy interface {
	apply(c *backlog.Change, args [][]byte) error
	ask(db int, args [][]byte) []byte
}

// history applies a generated log to a proposer and a follower with backlogs, and to a Machine
// without.
type history struct {
	t        *testing.T
	g        *generator
	seed     uint64
	timed    bool   // fields may expire
	version  uint64 // at the start
	index    uint64
	proposer *Machine
	follower follower
	plain    *Machine
	own, its *backlog.Reader // of proposer and follower
	names    map[string]bool // effect names seen, with their causes
}

func newHistory(t *testing.T, seed uint64, fieldExpiry bool, names map[string]bool) *history {
	h := &history{t: t, g: newGenerator(seed), seed: seed, timed: fieldExpiry, proposer: New(), follower: follower{Machine: New()}, plain: New(), names: names}
	h.g.now = future
	h.own, h.its = follow(t, h.proposer), follow(t, h.follower.Machine)
	h.proposer.OnNotifications(keyspace.ValidClassMask, func(Class, []Notification) {})
	// Mostly writes from one group, so that they build on each other.
	themes := []spec.Group{spec.Hash, spec.Stream, spec.SortedSet, spec.SetGroup, spec.List, spec.String, spec.Generic}
	var specs []*spec.Command
	for _, c := range h.g.specs {
		timed := c.Group == spec.Hash && (strings.Contains(c.Name, "EX") || c.Name == "HPERSIST") || strings.HasPrefix(c.Name, "RESTORE")
		switch {
		case timed && !fieldExpiry, c.Name == "PFSELFTEST":
		case c.Kind != spec.Write, strings.HasPrefix(c.Name, "FLUSH"):
			specs = append(specs, c)
		case c.Group == themes[seed%uint64(len(themes))]:
			specs = append(specs, slices.Repeat([]*spec.Command{c}, 30)...)
		default:
			specs = append(specs, c, c, c)
		}
	}
	h.g.specs = specs
	h.version = feature.Newest
	if seed%5 == 4 {
		h.version = feature.Newest - 1 - seed/5%3
	}
	h.apply(&entry.Batch{Version: feature.Newest, Now: future, WallOffset: h.wallOffset(), Proposals: []entry.Proposal{
		{System: true, Commands: []entry.Command{system.ClusterInit("effects"), system.ClusterVersion(h.version)}},
	}}, nil)
	return h
}

// steady reports whether the wall-clock offset is constant. Only then do the copy's deadlines
// match.
func (h *history) steady() bool { return h.seed%3 != 2 }

func (h *history) wallOffset() int64 { return 12_345 }

// step applies one generated entry.
func (h *history) step(to dataCopy) {
	g := h.g
	if h.steady() {
		g.wallOffset = h.wallOffset()
	}
	g.memory = h.proposer.replies
	b := g.batch(h.proposer)
	if h.steady() {
		b.WallOffset = h.wallOffset()
	}
	b.Proposals = slices.DeleteFunc(b.Proposals, h.changesUncopiedSetting)
	g.group = spec.Generic
	key, i := string(g.key()), strconv.Itoa(g.IntN(4))
	more := [][]string{
		{"PEXPIRE " + key + " " + strconv.Itoa(1+g.IntN(60))},
		{"XADD stream" + i + " * f v", "XGROUP CREATE stream" + i + " g" + strconv.Itoa(g.IntN(3)) + " 0"},
		{"XREADGROUP GROUP g" + strconv.Itoa(g.IntN(3)) + " c1 COUNT 2 STREAMS stream" + i + " >"},
		{"GEOADD sorted-set" + i + " 1." + i + " 2 a 3 4.5 " + key, "GEOSEARCHSTORE " + key + " sorted-set" + i + " FROMLONLAT 1 2 BYRADIUS 900 km STOREDIST"},
		{"SADD set" + i + " 1 2 3 4 5 6 7 8 " + key, "ZADD sorted-set" + i + " 0 0 1 1 1 20 1 300 2 4000", "ZREMRANGEBYRANK sorted-set" + i + " 0 0"},
		{"MSETEX 2 k1 1 " + key + " 2 PX 90", "INCREX k1 UBOUND 2 PERSIST", "SET k1 3 IFEQ 2", "BITOP DIFF k2 k1 " + key, "DELEX k1 IFNE " + i},
	}
	if h.timed {
		field := "field" + strconv.Itoa(g.IntN(5))
		more = append(more, []string{"HSET hash" + i + " " + field + " 1", "HPEXPIRE hash" + i + " 40 FIELDS 2 field1 " + field, "HPERSIST hash" + i + " FIELDS 1 field2"})
	}
	b.Proposals = append(b.Proposals, entry.Proposal{Commands: writes(more[max(0, g.IntN(len(more)+2)-2)]...)})
	switch g.IntN(40) {
	case 0, 1: // let expired keys accumulate and drain
		set := system.SettingsSet(system.Value{Name: system.ActiveExpire, N: int64(g.IntN(3) / 2)})
		b.Proposals = append(b.Proposals, entry.Proposal{System: true, Commands: []entry.Command{set}})
	case 3:
		b.Proposals = append(b.Proposals, entry.Proposal{Commands: writes("SWAPDB 0 " + i)})
	case 2:
		b.Proposals = slices.Insert(b.Proposals, 0, evict.Proposal([]evict.Victim{{Key: []byte(key), Version: h.proposer.Versions(0, words(key))[0]}}))
	}
	h.apply(b, to)
}

// changesUncopiedSetting reports whether p changes a setting whose result the effects do not describe. Each server has
// its own threshold for dense HyperLogLogs, and older versions omit the retention of a restored stream.
func (h *history) changesUncopiedSetting(p entry.Proposal) bool {
	mentions := func(name string) bool {
		return slices.ContainsFunc(p.Commands, func(c entry.Command) bool { return bytes.Contains(bytes.Join(c.Args, nil), []byte(name)) })
	}
	return p.System && (mentions("hll") || h.version < feature.RestoredSettings && mentions("stream-idmp"))
}

// apply applies an entry to the three Machines, and its effects to the copy.
func (h *history) apply(b *entry.Batch, to dataCopy) {
	h.index++
	at := Position{h.index, 1}
	var replies [2][]*resp.Writer
	for i, m := range []*Machine{h.proposer, h.plain} {
		for range b.Proposals {
			replies[i] = append(replies[i], resp.NewWriter(2, nil))
		}
		m.Apply(at, b, replies[i])
	}
	for i := range b.Proposals {
		if with, without := replies[0][i].Bytes(), replies[1][i].Bytes(); !bytes.Equal(with, without) {
			h.t.Fatalf("seed %d: a backlog changes the reply %.200q to %.200q", h.seed, without, with)
		}
	}
	h.follower.apply(h.t, at, entry.Append(nil, b))
	eachChange(h.t, h.own, func(c *backlog.Change) {
		its, _ := h.its.Next()
		if its == nil || !bytes.Equal(c.RESP, its.RESP) || headOf(c) != headOf(its) {
			h.t.Fatalf("seed %d: the follower does not have %s %.200q", h.seed, headOf(c), c.RESP)
		}
		args := c.Args(nil)
		h.names[string(args[0])+" "+c.Cause.String()] = true
		if err := applyUncapped(to, c, args); err != nil {
			h.t.Fatalf("seed %d, %s: %.60q: %v", h.seed, headOf(c), args, err)
		}
	})
	if more, _ := h.its.Next(); more != nil {
		h.t.Fatalf("seed %d: only the follower has %.200q", h.seed, more.RESP)
	}
}

// applyUncapped applies an effect to the copy. XGROUP SETID caps ENTRIESREAD at the stream's entries-added, but
// XREADGROUP can count past that, so even a replica of Redis 8.8 can differ from its master. To keep the comparison
// exact, applyUncapped raises the copy's entries-added while it applies such an effect.
func applyUncapped(to dataCopy, c *backlog.Change, args [][]byte) error {
	if len(args) != 7 || string(args[0]) != "XGROUP" || string(args[1]) != "SETID" {
		return to.apply(c, args)
	}
	key, read := args[2], args[6]
	info := flat(to.ask(c.DB, append(words("XINFO STREAM"), key)))
	field := func(name string) []byte { return []byte(info[slices.Index(info, name)+1]) }
	number := func(text []byte) int64 {
		n, _ := strconv.ParseInt(string(text), 10, 64)
		return n
	}
	added := field("entries-added")
	if number(read) <= number(added) {
		return to.apply(c, args)
	}
	setAdded := func(n []byte) error {
		return to.apply(c, [][]byte{[]byte("XSETID"), key, field("last-generated-id"), []byte("ENTRIESADDED"), n})
	}
	return errors.Join(setAdded(read), to.apply(c, args), setAdded(added))
}

func headOf(c *backlog.Change) string {
	return fmt.Sprintf("%v %d %d %q %v %v %v %v", c.Cursor, c.Time, c.DB, c.Keys, c.Type, c.Cause, c.Begins, c.Ends)
}

// run applies entries and compares the copy with everything the proposer stores. Halfway through,
// the follower restarts from a snapshot.
func (h *history) run(to dataCopy, d detail) {
	const entries = 400
	d.times = h.steady()
	if !d.refs { // the copy would get a consumer that stands in for released entries
		h.g.specs = slices.DeleteFunc(h.g.specs, func(c *spec.Command) bool { return c.Name == "XNACK" })
	}
	for i := range entries {
		if h.step(to); i == entries/2 {
			h.follower.Machine = restartFollower(h.t, h.plain, h.follower.Machine)
			h.its = follow(h.t, h.follower.Machine)
		}
		if i%40 == 39 {
			h.compare(to, d)
		}
	}
	if h.proposer.Digest() != h.plain.Digest() {
		h.t.Fatalf("seed %d: a backlog changes the state", h.seed)
	}
}

// compare fails the test if the copy differs from what the proposer stores.
func (h *history) compare(to dataCopy, d detail) {
	want, got := describe(stored{h.proposer}.ask, d), describe(to.ask, d)
	for j := range min(len(want), len(got)) {
		if want[j] != got[j] {
			at := max(0, difference([]byte(want[j]), []byte(got[j]))-100)
			h.t.Fatalf("seed %d, entry %d, %.60s\nhere:     %.300s\nthe copy: %.300s", h.seed, h.index, want[j], want[j][at:], got[j][at:])
		}
	}
}

// detail selects what is compared in addition to the values.
type detail struct{ times, fieldTimes, deliveries, refs bool }

// describe queries the data and returns one line per query and reply.
func describe(ask func(int, [][]byte) []byte, d detail) (lines []string) {
	db := 0
	question := func(tidy func([]string) []string, words ...string) []string {
		var args [][]byte
		for _, word := range words {
			args = append(args, []byte(word))
		}
		answer := tidy(flat(ask(db, args)))
		lines = append(lines, fmt.Sprintf("%d %q: %q", db, brief(words), brief(answer)))
		return answer
	}
	times := func(list []string) []string {
		for i, ms := range list {
			if !d.times && ms[0] != '-' {
				list[i] = "some time"
			}
		}
		return list
	}
	question(inOrder(1), "FUNCTION", "LIST", "WITHCODE")
	for db = range BaseDatabases {
		for _, key := range question(inOrder(1), "KEYS", "*") {
			question(times, "PEXPIRETIME", key)
			switch question(slices.Clip, "TYPE", key)[0] {
			case "string":
				question(slices.Clip, "GET", key)
			case "list":
				question(slices.Clip, "LRANGE", key, "0", "-1")
			case "set":
				question(inOrder(1), "SMEMBERS", key)
			case "zset":
				question(sameScores, "ZRANGE", key, "0", "-1", "WITHSCORES")
			case "hash":
				if question(inOrder(2), "HGETALL", key); d.fieldTimes {
					fields := question(inOrder(1), "HKEYS", key)
					question(times, append([]string{"HPEXPIRETIME", key, "FIELDS", strconv.Itoa(len(fields))}, fields...)...)
				}
			case "stream":
				info := ask(db, slices.Concat(words("XINFO STREAM"), [][]byte{[]byte(key)}, words("FULL COUNT 0")))
				lines = append(lines, fmt.Sprintf("%d %q: %q", db, key, brief(streamFacts(info, d))))
			}
		}
	}
	return lines
}

// brief replaces long strings by their checksums.
func brief(list []string) []string {
	list = slices.Clone(list)
	for i, s := range list {
		if len(s) > 100 {
			list[i] = fmt.Sprint(s[:20], len(s), crc32.ChecksumIEEE([]byte(s)))
		}
	}
	return list
}

// flat returns the strings and numbers of a reply.
func flat(reply []byte) (all []string) {
	if elements, ok := realredis.Elements(reply); ok {
		for _, element := range elements {
			all = append(all, flat(element)...)
		}
		return all
	}
	head, rest, _ := bytes.Cut(reply, []byte("\r\n"))
	if len(rest) == 0 {
		return []string{string(head[1:])}
	}
	return []string{string(rest[:len(rest)-2])}
}

// inOrder sorts a list in groups of n.
func inOrder(n int) func([]string) []string {
	return func(list []string) []string {
		return slices.Concat(slices.SortedFunc(slices.Chunk(list, n), slices.Compare)...)
	}
}

// sameScores normalizes scores. Redis's listpack encoding has no negative zero.
func sameScores(list []string) []string {
	for i := 1; i < len(list); i += 2 {
		if score, err := strconv.ParseFloat(list[i], 64); err == nil {
			list[i] = fmt.Sprint(score + 0)
		}
	}
	return list
}

// streamFacts returns the fields of XINFO STREAM FULL that effects preserve.
func streamFacts(reply []byte, d detail) (facts []string) {
	pairs, _ := realredis.Elements(reply)
	for pair := range slices.Chunk(pairs, 2) {
		name := flat(pair[0])[0]
		list, _ := realredis.Elements(pair[1])
		switch name {
		case "radix-tree-keys", "radix-tree-nodes", "seen-time", "active-time", "lag", "recorded-first-entry-id", "iids-duplicates":
		case "idmp-duration", "idmp-maxsize", "iids-added", "nacked-count": // we omit them until they are used
			if value := flat(pair[1])[0]; d.refs && value != "0" && (value != "100" || name[:4] != "idmp") {
				facts = append(facts, name, value)
			}
		case "pids-tracked", "iids-tracked": // they depend on the copy's clock
		case "groups", "consumers":
			for _, one := range list {
				facts = append(facts, streamFacts(one, d)...)
			}
		case "pending":
			for _, one := range list {
				p := flat(one)
				if !d.times || !d.deliveries {
					p[len(p)-2] = "some time"
				}
				facts = append(facts, p...)
			}
		default:
			facts = append(append(facts, name), flat(pair[1])...)
		}
	}
	return facts
}

// stored answers queries from everything a Machine stores, including expired keys.
type stored struct{ m *Machine }

func (s stored) ask(db int, args [][]byte) []byte {
	w := resp.NewWriter(2, nil)
	c, err := table().Find(args, feature.Newest)
	if err == nil && c.Script != nil {
		err = s.m.Read(&entry.Proposal{Commands: []entry.Command{{Args: args}}}, s.m.Now(), w)
	} else if err == nil {
		v := s.m.keys.View(db, keyspace.Instant{})
		v.ClusterVersion = feature.Newest
		err = c.RunRead(v, args, w)
	}
	if err != nil {
		panic(err)
	}
	return w.Bytes()
}

// replica is a Machine that imports the effects.
type replica struct {
	stored
	r     *rig
	steps int
}

func newReplica(t *testing.T) *replica {
	r := newRig(t)
	r.set(system.Databases, 128) // a generated log may raise the setting
	r.do("RAFT.IMPORT OPEN i me REPLICA")
	return &replica{stored: stored{r.m}, r: r}
}

func (to *replica) apply(c *backlog.Change, args [][]byte) error {
	r := to.r
	if c.Cause != backlog.Command {
		probe := append(words("EXISTS"), args[1])
		if len(args) > 2 {
			probe = append(words("HEXISTS"), args[1], args[2])
		}
		if string(to.ask(c.DB, probe)) != ":1\r\n" {
			return fmt.Errorf("it is not there to be %v", c.Cause)
		}
	}
	to.steps++
	r.now = max(r.now, c.Time)
	step := append(words(fmt.Sprint("RAFT.IMPORT RUN i me ", to.steps, " at")), importstep.Append(nil, importstep.Command{DB: c.DB, Args: args}))
	r.apply(entry.Proposal{Commands: []entry.Command{{Args: step}}})
	if one := r.imported(); one.Failed > 0 || one.Step != uint64(to.steps) {
		return fmt.Errorf("step %d: %s", one.Step, one.Failure)
	}
	return nil
}

// The group starts with too high a count, so it ends with 3 entries read of the 2 that were added.
func TestEffectsOfAGroupThatCountsPastItsStream(t *testing.T) {
	h, to := newHistory(t, 0, false, map[string]bool{}), newReplica(t)
	commands := writes("XADD x 1 f v", "XADD x 2 f v", "XGROUP CREATE x g 1 ENTRIESREAD 2", "XREADGROUP GROUP g c STREAMS x >")
	h.apply(&entry.Batch{Version: feature.Newest, Now: future, Proposals: []entry.Proposal{{Commands: commands}}}, to)
	h.compare(to, detail{})
	if info := flat(to.ask(0, words("XINFO GROUPS x"))); info[slices.Index(info, "entries-read")+1] != "3" {
		t.Errorf("the copy has %q, want entries-read 3", info)
	}
}

func TestEffectsMakeACopyOnAMachine(t *testing.T) {
	names := map[string]bool{}
	for seed := range effectSeeds(tier.Size(2, 14)) {
		newHistory(t, seed, true, names).run(newReplica(t), detail{fieldTimes: true, deliveries: true, refs: true})
	}
	for _, name := range []string{"DEL expired", "HDEL expired", "DEL evicted", "XCLAIM command", "SREM command", "HPEXPIREAT command",
		"HPERSIST command", "RESTORE command", "FUNCTION command", "LMOVE command", "ZREMRANGEBYRANK command", "SWAPDB command"} {
		if !names[name] {
			t.Errorf("the logs have no %s", name)
		}
	}
}
