package offline

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

func (h *history) system(cmd entry.Command) uint64 {
	return h.log(entry.Proposal{System: true, Commands: []entry.Command{cmd}})
}

// steps logs the given steps of a move.
func (h *history) steps(move shard.Move, ops ...shard.Op) {
	stamp := shard.Stamp{Now: h.machine.Now(), Wall: h.machine.Now()}
	for _, op := range ops {
		h.system((&shard.Step{Op: op, Move: move, Seq: 1, Stamp: stamp}).Command())
	}
}

// A slot arrives after the skipped entry, in a move that requires the revisions which the skipped entries have raised.
func TestSkipKeepsLaterArrivals(t *testing.T) {
	h := newHistory(t, false)
	h.system(system.SettingsSet(system.Value{Name: system.CrossSlot, N: system.CrossSlotRefuse}))
	m := shard.Initial(h.machine.ClusterID()).Map
	configure := func(g shard.Group) uint64 {
		m.Put(g)
		m.Revision++
		return h.system((&shard.Step{Op: shard.Configure, Map: m}).Command())
	}
	configure(shard.Group{Name: "g2", ID: "id2"})
	slots := shard.Range{First: resp.Slot([]byte("moved")), Last: resp.Slot([]byte("moved"))}
	h.steps(shard.Move{ID: 1, Slots: slots, Target: "g2"}, shard.Open, shard.Freeze, shard.Give, shard.Done)
	source := configure(shard.Group{Name: "g3", ID: "id3"})
	setting := h.system(system.SettingsSet(system.Value{Name: system.MaxMemorySamples, N: 7}))
	s := h.machine.Shards()
	back := shard.Move{
		ID: 2, Slots: slots, Source: "g3", SourceID: "id3", Target: shard.Home, Epoch: 3, Revision: s.Revision, Common: s.Common,
	}
	h.steps(back, shard.Expect, shard.Seal, shard.Take)
	h.log(set("moved", "v"))

	if notes := h.recovers(skip(setting), "moved=v"); strings.Contains(notes, "WARNING") {
		t.Errorf("got a warning although the slot has arrived: %s", notes)
	}
	r, err := h.open(skip(source))
	must(t, err)
	if notes := strings.Join(r.Notes, "\n"); !strings.Contains(notes, "some slots cannot arrive") {
		t.Errorf("got no warning although the source is unknown: %s", notes)
	}
}
