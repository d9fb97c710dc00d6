package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

// newPagedRig returns a rig whose values have small pages.
func newPagedRig(t *testing.T) *rig {
	m := New()
	m.SetTiering((&memoryStore{pageSize: 4 << 10}).tiering(t))
	return initCold(t, m)
}

// A search keeps something for each page of the list until it is applied.
func TestWarmingAPipelineTakesBoundedMemory(t *testing.T) {
	r := newPagedRig(t)
	element := strings.Repeat("x", 1000)
	for range 40 {
		r.apply(entry.Proposal{Commands: writes("RPUSH list" + strings.Repeat(" "+element, 200))})
	}
	spillAll(r.m)
	for _, line := range []string{"LREM list 0 absent", "LREM list 1000 " + element} {
		p := entry.Proposal{Commands: slices.Repeat(writes(line), 2000)}
		for name, warm := range map[string]func() *ColdHold{
			"proposer": func() *ColdHold { return r.m.Warm(slices.Values([]*entry.Proposal{&p})) },
			"writer":   func() *ColdHold { return r.m.warmEntry([]entry.Proposal{p}) },
		} {
			if allocated := allocatedBy(func() { warm().Release() }, 1); allocated > 40<<20 {
				t.Errorf("%.20s: the %s allocated %d MiB", line, name, allocated>>20)
			}
		}
	}
}

// The writer warms an entry before any step is counted, so it must limit that work itself.
func TestWarmingAnEntryTakesBoundedTime(t *testing.T) {
	r := newPagedRig(t)
	for i := range 20 {
		r.apply(entry.Proposal{Commands: slices.Repeat(writes(fmt.Sprintf("XADD s %d-* f v", i+1)), 1000)})
	}
	r.apply(entry.Proposal{Commands: writes("XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >", "XTRIM s MAXLEN 1000")})
	spillAll(r.m)
	const n = 20_000
	for name, commands := range map[string][]entry.Command{
		"repeated key":     writes("XREADGROUP GROUP g c STREAMS" + strings.Repeat(" s", n) + strings.Repeat(" 0", n)),
		"repeated command": slices.Repeat(writes("XREADGROUP GROUP g c STREAMS s 0"), n),
	} {
		took := cputime.Of(func() { r.m.warmEntry([]entry.Proposal{{Commands: commands}}).Release() })
		if took > cputime.Scale(3*time.Second) {
			t.Errorf("%s: warming took %v", name, took)
		}
	}
}
