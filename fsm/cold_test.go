package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

func compareTiers(seed uint64, cold, hot *observed, store *memoryStore) error {
	store.unlinkable = uint32(seed % 3)
	g, t := newGenerator(seed), cold.t.(*testing.T)
	for _, o := range []*observed{cold, hot} {
		o.system(system.SettingsSet(system.Value{Name: system.ScriptMaxSteps, N: 100_000}),
			system.SettingsSet(system.Value{Name: system.TransactionMaxSteps, N: 1 << (6 + seed%8*2)}))
		for _, name := range []string{"hash-max-listpack-entries", "set-max-listpack-entries", "zset-max-listpack-entries"} {
			o.set(name, int64(seed%3*16))
		}
	}
	var kept []keptSnapshot
	for g.memory = hot.m.replies; hot.index < 150; {
		p := g.unit()
		switch g.IntN(6) {
		case 0, 1:
			p = entry.Proposal{Commands: g.coldCandidates()}
		case 2:
			p = g.pagedUnit()
		}
		g.now += g.Int64N(20)
		b := entry.Batch{Version: feature.Newest, ID: g.Uint64(), Now: g.now, Budget: hot.withRoom(1 << (12 + g.IntN(12))), Proposals: []entry.Proposal{p}}
		if g.IntN(8) == 0 {
			b.Budget.Thaw = 1 << g.IntN(22)
		}
		reply, output := cold.applyObserved(b)
		switch wantReply, wantOutput := hot.applyObserved(b); {
		case reply != wantReply || output != wantOutput:
			return fmt.Errorf("%s\n got %.500q %.1000q\nwant %.500q %.1000q", commandLines(p), reply, output, wantReply, wantOutput)
		case cold.m.usageHash != hot.m.usageHash || cold.m.Bytes() != hot.m.Bytes():
			return fmt.Errorf("the costs or sizes differ after %s", commandLines(p))
		}
		switch g.IntN(4) {
		case 0, 1:
			spillAll(cold.m)
		case 2:
			cold.m.mu.Lock()
			err := cold.m.keys.SpillThawed()
			cold.m.spiller.Publish(cold.m.keys)
			if cold.m.mu.Unlock(); err != nil {
				return err
			}
		}
		if err := compareReads(g, cold.m, hot.m); err != nil {
			return err
		}
		switch g.IntN(30) {
		case 0, 1:
			kept = append(kept, keptSnapshot{cold.m.Snapshot(), stream(t, hot.m)})
		case 5, 6:
			if err := restartFromThin(t, cold.m, store, stream(t, hot.m)); err != nil {
				return fmt.Errorf("at index %d: %w", hot.index, err)
			}
		case 2, 3, 4:
			if !bytes.Equal(stream(t, cold.m), stream(t, hot.m)) {
				return fmt.Errorf("the states differ at index %d", hot.index)
			}
		}
	}
	for _, k := range kept {
		k.check(t, func() {})
	}
	if !bytes.Equal(stream(t, cold.m), stream(t, hot.m)) {
		return errors.New("the final states differ")
	}
	return deleteAll(cold.rig, g.now)
}

// coldCandidates returns writes that leave values of a size that goes cold under the generator's keys.
func (g *generator) coldCandidates() (cmds []entry.Command) {
	for _, line := range []string{
		"SET k# ?", "SET k1# ? PX 3###", "RPUSH list# ? 1 2", "SADD set# ? 7", "HSET hash# field# ? other 1",
		"ZADD sorted-set# # ? 2 m", `JSON.SET {a}# $ {"a":"?","n":[1,2]}`,
		"HSETEX hash# PX 1#0 FIELDS 1 timed# ?", "HPEXPIRE hash# 2#0 FIELDS 2 other field#",
	} {
		line = strings.ReplaceAll(line, "#", fmt.Sprint(g.IntN(4)))
		if g.IntN(2) == 0 {
			cmds = append(cmds, writes(strings.Replace(line, "?", strings.Repeat("v", 40+g.IntN(60<<g.IntN(8))), 1))...)
		}
	}
	return append(cmds, writes("PING")...)
}

func compareReads(g *generator, cold, hot *Machine) error {
	for range 6 {
		c := g.command()
		if !c.Read || c.Caller != nil || isRandom(string(c.Args[0])) {
			continue
		}
		var replies [2]string
		for i, m := range []*Machine{cold, hot} {
			w := resp.NewWriter(2, nil)
			err := m.Read(&entry.Proposal{Commands: []entry.Command{c}}, m.Now(), w)
			replies[i] = fmt.Sprint(short(w), err)
		}
		if replies[0] != replies[1] {
			return fmt.Errorf("%.200q:\n got %.500q\nwant %.500q", c.Args, replies[0], replies[1])
		}
	}
	return nil
}

func isRandom(name string) bool { return strings.Contains(name, "RAND") }

// deleteAll deletes the keys one by one, and checks that nothing cold remains.
func deleteAll(r *rig, now int64) error {
	r.now = now + 1000
	for db := range BaseDatabases {
		for _, key := range (&moveGroup{m: r.m}).keyNames(db) {
			r.apply(entry.Proposal{DB: db, Commands: []entry.Command{{Args: [][]byte{[]byte("DEL"), []byte(key)}}}})
		}
	}
	r.apply() // removes expired keys
	reclaimAll(r.m)
	if s := r.m.TieringStats(); s.Keys != 0 || s.Bytes != 0 || s.FileBytes != 0 {
		return fmt.Errorf("without keys, got %+v", s)
	}
	return nil
}

func fillCold(r *rig, keys, size int) {
	for i := range keys {
		r.do(fmt.Sprintf("SET k%d %0*d", i, size, i))
	}
	spillAll(r.m)
}

func TestDiskReadsPerCommand(t *testing.T) {
	for _, size := range []int{200, 20_000} {
		r, store := newColdRig(t)
		lines := []struct {
			line  string
			reads int
		}{
			{"GET ?", 1}, {"APPEND ? x", 1}, {"SET ? v GET", 1}, {"GETDEL ?", 1},
			{"SET ? v", 0}, {"DEL ?", 0}, {"EXPIRE ? 100", 0}, {"EXISTS ?", 0}, {"TYPE ?", 0}, {"TTL ?", 0}, {"SCAN 0", 0},
		}
		fillCold(r, len(lines), size)
		for i, tt := range lines {
			line, before := strings.Replace(tt.line, "?", fmt.Sprint("k", i), 1), store.reads
			if c, _ := table().Get(words(line)[0]); c.Read == nil && c.Plain == nil {
				r.do(line)
			} else if _, err := r.read(r.now, line); err != nil {
				t.Fatal(err)
			}
			if got := store.reads - before; got != tt.reads {
				t.Errorf("%s with %d bytes: %d reads, want %d", line, size, got, tt.reads)
			}
		}
	}
}

func TestApplyKeepsMemoryWithinBudget(t *testing.T) {
	const budget = 1 << 20
	r, store := newColdRig(t)
	r.m.tiering.Budget = budget
	for i := range 5000 {
		if r.do(fmt.Sprintf("SET k%d %04000d", i, i)); r.m.HotBytes() > 2*budget {
			t.Fatalf("%d bytes in memory after %d keys", r.m.HotBytes(), i)
		}
	}
	before := store.reads
	if r.want("GET", r.do("GET k4999"), fmt.Sprintf("$4000 %04000d", 4999)); store.reads != before {
		t.Error("the newest value was cold")
	}
	loaded := r.m.NewEmpty()
	if err := loaded.Restore(bytes.NewReader(stream(t, r.m))); err != nil || loaded.HotBytes() > 2*budget || loaded.Digest() != r.m.Digest() {
		t.Errorf("a restored Machine has %d bytes in memory, or differs: %v", loaded.HotBytes(), err)
	}
}

func TestColdFilesAreReclaimed(t *testing.T) {
	const keys, size = 2000, 4000
	r, _ := newColdRig(t)
	fillCold(r, keys, size)
	kept := keptSnapshot{r.m.Snapshot(), stream(t, r.m)}
	for i := range keys {
		if i%4 > 0 {
			r.do(fmt.Sprint("DEL k", i))
		}
	}
	spillAll(r.m)
	kept.check(t, func() {}) // it still has its files
	spillAll(r.m)
	if got, live := r.m.TieringStats().FileBytes, int64(keys/4*size); got > 2*live {
		t.Errorf("the files have %d bytes for %d of values", got, live)
	}
	r.want("GET", r.do("GET k4"), fmt.Sprintf("$%d %0*d", size, size, 4))
	r.do("FLUSHALL")
	if spillAll(r.m); r.m.TieringStats().FileBytes != 0 {
		t.Errorf("%d bytes remain after FLUSHALL", r.m.TieringStats().FileBytes)
	}
}

func TestValuesStayInMemoryOnAFullDisk(t *testing.T) {
	r, store := newColdRig(t)
	store.full = true
	fillCold(r, 100, 4000)
	if s := r.m.TieringStats(); s.Keys != 0 || s.Err == nil {
		t.Errorf("got %+v", s)
	}
	r.want("GET", r.do("GET k1"), fmt.Sprintf("$4000 %04000d", 1))
}

// The first node with tiering turns the setting on, and other replicas must already charge when a value goes cold.
func TestNothingSpillsWithoutTheSetting(t *testing.T) {
	r, _ := newColdRig(t)
	r.set(system.ColdValues, 0)
	if fillCold(r, 100, 4000); r.m.TieringStats().Keys != 0 {
		t.Errorf("%d keys are cold", r.m.TieringStats().Keys)
	}
}
