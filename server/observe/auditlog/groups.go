package auditlog

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/shard"
)

// groups describes a change to the sharding state.
func (d *describer) groups(before, after *shard.State) {
	if before == after || after == nil {
		return
	}
	if before == nil {
		home, _ := after.Group(shard.Home)
		before = shard.Initial(home.ID)
	}
	if before.Status != after.Status {
		d.add("group", "action", string(after.Status), "name", after.Self)
	}
	if before.Revision != after.Revision && before.Status != shard.Waiting { // to a waiting group, every group is new
		d.directory(&before.Directory, &after.Directory)
	}
	if out := after.Out; out != nil && out.Phase == shard.Given && (before.Out == nil || before.Out.Phase != shard.Given) {
		d.add("slots", "action", "give", "slots", out.Slots.String(), "group", out.Target)
	}
	if in := before.In; in != nil && after.In == nil && shard.Op(d.action.Args[1]) == shard.Take {
		d.add("slots", "action", "take", "slots", in.Slots.String(), "group", in.Source)
	}
}

func (d *describer) directory(before, after *shard.Directory) {
	for _, g := range after.Groups {
		switch old, existed := before.Group(g.Name); {
		case !existed, old.Draining && !g.Draining:
			d.add("group", "action", "add", "name", g.Name)
		case old.ID != g.ID:
			d.add("group", "action", "replace", "name", g.Name)
		case g.Draining && !old.Draining:
			d.add("group", "action", "drain", "name", g.Name)
		}
	}
	for _, g := range before.Groups {
		if _, exists := after.Group(g.Name); !exists {
			d.add("group", "action", "remove", "name", g.Name)
		}
	}
	for _, span := range after.Plan {
		differs := func(old shard.Span) bool { return old.Group != span.Group || old.Pinned != span.Pinned }
		if slices.ContainsFunc(slices.Collect(before.Plan.Within(span.Slots)), differs) {
			d.add("slots", "action", "plan", "slots", span.Slots.String(), "group", span.Group, "pinned", span.Pinned)
		}
	}
}
