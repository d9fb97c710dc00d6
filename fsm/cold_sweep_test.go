//go:build integration

package fsm

import (
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

// countedFiles counts the bytes that are read, other than by prefetching.
type countedFiles struct {
	ColdFiles
	read *atomic.Int64
}

func (f countedFiles) Read(ref ColdRef) ([]byte, error) {
	if !calledBy("Prefetch") {
		f.read.Add(int64(ref.Len))
	}
	return f.ColdFiles.Read(ref)
}

// coldSweep runs the price cases on values that are all cold.
type coldSweep struct {
	*priceRig
	read atomic.Int64
}

// maxInApply is three pages of the sweep's values. Each long value has dozens, and each whole one is far larger.
const maxInApply = 3 * 8 << 10

// visitsAll lists the commands that may need more, because they return, sort or aggregate all that they read. "What
// remains in Apply" in keyspace/DESIGN.md has their bounds.
var visitsAll = strings.Fields(`LRANGE LPOP LMPOP BLMPOP LMOVEM SORT DUMP XRANGE XREAD XINFO
	TS.RANGE TS.REVRANGE TS.NRANGE TS.NREVRANGE TS.READ TS.INFO TS.ADD`)

func newColdSweep(t *testing.T) *coldSweep {
	s := &coldSweep{priceRig: newPriceRig(t, priceData{members: 1500, width: 200, cold: true}, feature.Newest)}
	for _, key := range []string{"series", "compacted"} {
		call := []string{"TS.MADD"}
		for i := range 30_000 {
			call = append(call, key, strconv.Itoa(20_000+10*i+i%7), strconv.Itoa(i*0x1e3779b97f4a7c15>>10))
		}
		s.must(1, call)
	}
	tiering := (&memoryStore{pageSize: 4 << 10}).tiering(t)
	newFiles := tiering.NewFiles
	tiering.NewFiles = func() ColdFiles { return countedFiles{newFiles(), &s.read} }
	s.m.SetTiering(tiering)
	return s
}

// inApply runs the last command of a case as its proposer would, and returns the bytes that Apply has read or decoded,
// whichever is more.
func (s *coldSweep) inApply(line string, atomic bool) int64 {
	s.must(0, append([]string{"DEL", "k"}, s.expand("$keys")...))
	for _, key := range priceKeys {
		if strings.Contains(line, key) {
			s.must(1, []string{"COPY", key, key, "DB", "0", "REPLACE"})
		}
	}
	cmds := commandsOf(s.parse(line).calls)
	s.apply(entry.Proposal{Commands: cmds[:len(cmds)-1]})
	spillAll(s.m)
	s.m.keys.Tier().DropCache()

	p := entry.Proposal{Atomic: atomic, Commands: cmds[len(cmds)-1:]}
	if atomic { // so that the command has an undo log
		p.Commands = append(slices.Clip(p.Commands), writes("INCR number")...)
	}
	defer s.m.Warm(slices.Values([]*entry.Proposal{&p})).Release()
	read, decoded := s.read.Load(), s.m.tiering.DecodedBytes()
	s.within(s.withRoom(1<<30), p)
	return max(s.read.Load()-read, s.m.tiering.DecodedBytes()-decoded)
}

// Every command has a price case; see TestEveryCommandHasPriceCase. With -v the test logs all that remains in Apply.
func TestApplyReadsFewColdBytes(t *testing.T) {
	s, exceeded := newColdSweep(t), map[string]bool{}
	for _, line := range priceCases(t) {
		if line == "FLUSHALL" { // it would remove the originals
			continue
		}
		calls := s.parse(line).calls
		name := calls[len(calls)-1][0]
		size := max(s.inApply(line, false), s.inApply(line, true))
		report := t.Logf
		if exceeded[name] = exceeded[name] || size > maxInApply; size > maxInApply && !slices.Contains(visitsAll, name) {
			report = t.Errorf
		}
		if size > 0 {
			report("%s: Apply read or decoded %d bytes", line, size)
		}
	}
	for _, name := range visitsAll {
		if !exceeded[name] {
			t.Errorf("%s needs no exception", name)
		}
	}
}
