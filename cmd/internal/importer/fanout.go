package importer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/importer/translate"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// keepAliveInterval is the time between empty steps to idle groups. A group resumes moving slots a
// minute after the last step of a shared import.
const keepAliveInterval = 10 * time.Second

// A fanout runs one import in every group of the destination, and sends each command to the owner of
// its keys. It is not safe for concurrent use.
type fanout struct {
	name, owner string
	routes      []*route // the home group is first
	owners      []*route // by slot; set by open if the destination is sharded
	keptAlive   time.Time
	parts       []translate.Part // scratch space
	long        *longValue       // see putPart; may be nil
}

// route is the import in one group.
type route struct {
	*writer
	slots []slotRange // sorted; set by open
	keys  keyTally
	// ahead is set while the source repeats commands that this group has applied. They are dropped.
	ahead bool
}

// newFanout connects to all groups, without retrying. After an error, it is only valid to disconnect.
func newFanout(ctx context.Context, to Destination, out *reporter, name string) (f *fanout, err error) {
	f = &fanout{name: name, owner: rand.Text(), keptAlive: time.Now()}
	connect := func(group string, to Destination) error {
		w, err := newWriter(ctx, to, out, name)
		w.owner, w.group = f.owner, group
		f.routes = append(f.routes, &route{writer: w})
		return w.inGroup(err)
	}
	var groups []Group
	if c, is := to.(*Cluster); is {
		groups, err = c.Groups(ctx)
	}
	if err == nil && groups == nil {
		err = connect("", to)
	}
	for i := 0; i < len(groups) && err == nil; i++ {
		err = connect(groups[i].Name, groups[i].Cluster)
	}
	if err != nil {
		f.disconnect()
	}
	return f, err
}

// disconnect closes the connections but leaves the import open.
func (f *fanout) disconnect() {
	f.dropLong()
	for _, g := range f.routes {
		g.disconnect()
	}
}

func (f *fanout) sharded() bool { return f.routes[0].group != "" }

// each calls fn for one group after the other, up to the first error.
func (f *fanout) each(fn func(*route) error) error {
	for _, g := range f.routes {
		if err := fn(g); err != nil {
			return err
		}
	}
	return nil
}

// open starts the import or takes it over, and learns the owner of each slot. force permits a
// non-empty cluster.
func (f *fanout) open(mode system.ImportMode, force bool) error {
	var started []*route // the groups in which the import was not open before
	err := f.each(func(g *route) error {
		var earlier []string
		var err error
		if mode != system.SharedImport { // a file import must work without permission to list
			earlier, err = g.exclusiveImports()
		}
		if err == nil {
			err = g.open(mode, force)
		}
		if err != nil {
			return err
		}
		if !slices.Contains(earlier, f.name) {
			started = append(started, g)
		}
		return g.readSlots()
	})
	if err == nil && f.sharded() {
		err = f.assignSlots()
	}
	if err != nil {
		for _, g := range slices.Backward(started) {
			err = errors.Join(err, g.closeImport(f.name, f.owner))
		}
	}
	return err
}

// readSlots parses the reply to OPEN.
func (g *route) readSlots() error {
	if g.group = stringField(g.reply, "group"); g.group == "" {
		g.slots = allSlots
	}
	for field := range strings.FieldsSeq(stringField(g.reply, "ranges")) {
		slots, err := parseSlots(field)
		if err != nil {
			return err
		}
		g.slots = append(g.slots, slots)
	}
	return nil
}

// assignSlots checks that each slot has one owner. It ends the import in groups that will receive no keys,
// because they may be removed at any time.
func (f *fanout) assignSlots() error {
	f.owners = make([]*route, resp.Slots)
	claims := 0
	for _, g := range f.routes {
		for _, s := range g.slots {
			for slot := s.first; slot <= s.last; slot++ {
				f.owners[slot] = g
				claims++
			}
		}
	}
	if claims != resp.Slots || slices.Contains(f.owners, nil) {
		return errors.New("cannot find the owner of every slot: check that this user may run RAFT.GROUP LIST and that it shows all groups as active, then rerun this command")
	}
	for _, g := range f.routes[1:] {
		if len(g.slots) == 0 {
			if err := g.closeImport(f.name, f.owner); err != nil {
				return err
			}
		}
	}
	f.restrict(master{slots: allSlots})
	return nil
}

// restrict disconnects from the groups that get neither keys nor functions from m.
func (f *fanout) restrict(m master) {
	home := f.routes[0]
	f.routes = slices.DeleteFunc(f.routes, func(g *route) bool {
		needed := len(intersect(g.slots, m.slots)) > 0 || g == home && m.ownsSlotZero()
		if !needed {
			g.disconnect()
		}
		return !needed
	})
}

var errHalfClosed = errors.New("an import was interrupted while it was being cut over or aborted, so only some groups accept writes: " +
	"run raftkv import --abort, which keeps all keys and opens the other groups")

// exclusiveImports returns the names of the open imports that block writes to any group. Imports are
// opened and closed in the home group first. If only other groups are blocked, the home group may
// therefore have accepted writes, and the names come with errHalfClosed.
func (f *fanout) exclusiveImports() (names []string, err error) {
	homeBlocked := false
	err = f.each(func(g *route) error {
		own, err := g.exclusiveImports()
		names, homeBlocked = append(names, own...), homeBlocked || g == f.routes[0] && len(own) > 0
		return err
	})
	if err == nil && len(names) > 0 && !homeBlocked {
		err = errHalfClosed
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// closeImport closes the import owned by the given fanout, which may be f itself.
func (f *fanout) closeImport(other *fanout) error {
	return f.each(func(g *route) error { return g.closeImport(other.name, other.owner) })
}

// abandon closes the import without waiting for its pending steps.
func (f *fanout) abandon() error {
	for _, g := range f.routes {
		g.disconnect()
		g.calls, g.size = nil, 0
	}
	return f.closeImport(f)
}

// forceClose closes the named imports regardless of their owners.
func (f *fanout) forceClose(names []string) error {
	return f.each(func(g *route) error { return g.forceClose(names) })
}

func (f *fanout) hasSentStep() bool { return slices.ContainsFunc(f.routes, (*route).hasSentStep) }

// clear deletes the keys in s and resets the import's positions.
func (f *fanout) clear(s scope) error {
	return f.each(func(g *route) error {
		if err := f.keepAlive(); err != nil {
			return err
		}
		return g.clear(*g.share(s))
	})
}

// share returns the part of s that the group owns.
func (g *route) share(s scope) *scope {
	if s.slots = intersect(s.slots, g.slots); s.prefix == "" && slices.Equal(s.slots, g.slots) {
		s.slots = allSlots // one step is enough
	}
	return &s
}

func intersect(a, b []slotRange) (both []slotRange) {
	for len(a) > 0 && len(b) > 0 {
		if r := (slotRange{max(a[0].first, b[0].first), min(a[0].last, b[0].last)}); r.first <= r.last {
			both = append(both, r)
		}
		if a[0].last < b[0].last {
			a = a[1:]
		} else {
			b = b[1:]
		}
	}
	return both
}

// home returns the group that takes functions and scripts.
func (f *fanout) home() *route { return f.routes[0] }

func (f *fanout) ownerOf(key []byte) *route {
	if f.owners == nil {
		return f.routes[0]
	}
	return f.owners[resp.Slot(key)]
}

// beginKeys discards held keys and resets the counts. The groups share window; see keyTally.
func (f *fanout) beginKeys(window int) {
	f.dropLong()
	for _, g := range f.routes {
		g.keys = keyTally{window: window / len(f.routes)}
	}
}

// putKey sends a command that stores the key in its first argument.
func (f *fanout) putKey(c importstep.Command) error {
	g := f.ownerOf(c.Args[1])
	return g.keys.put(g.writer, c)
}

// flushKeys waits until all keys are applied. It must be called between putKey and any other command.
func (f *fanout) flushKeys() error {
	return f.each(func(g *route) error { return g.keys.flush(g.writer) })
}

// keyCounts returns how many keys were passed to putKey, and how many of them were not rejected.
func (f *fanout) keyCounts() (sent, accepted int64) {
	for _, g := range f.routes {
		sent, accepted = sent+g.keys.sent, accepted+g.keys.accepted()
	}
	return sent, accepted
}

// add appends a translated command to the next step of each group that it concerns. The error is a
// *translate.Error.
func (f *fanout) add(c importstep.Command, inMulti bool) (err error) {
	if f.owners == nil {
		f.routes[0].addReplayed(c, inMulti)
		return nil
	}
	f.parts, err = translate.Split(f.parts[:0], c.Args)
	for _, part := range f.parts {
		to := f.routes
		if part.Slot == translate.HomeGroup {
			to = to[:1]
		} else if part.Slot != translate.EveryGroup {
			to = f.owners[part.Slot:][:1]
		}
		for _, g := range to {
			if c.Args = part.Args; !g.ahead {
				g.addReplayed(c, inMulti)
			}
		}
	}
	return err
}

func (f *fanout) full() bool { return slices.ContainsFunc(f.routes, (*route).full) }

// commit sends a step, even an empty one, to each group that is not ahead.
func (f *fanout) commit(position string) error {
	return f.each(func(g *route) error {
		if g.ahead {
			return nil
		}
		return g.commit(position)
	})
}

// keepAlive prevents moves between groups that get no keys for a while. It resets the positions.
func (f *fanout) keepAlive() error {
	if f.owners == nil || time.Since(f.keptAlive) < keepAliveInterval {
		return nil
	}
	f.keptAlive = time.Now()
	return f.commit("")
}

// discard forgets everything that has not been sent.
func (f *fanout) discard() {
	for _, g := range f.routes {
		g.nextCommands, g.clearFirst, g.ahead = nil, nil, false
	}
}

// sync waits until all steps are applied.
func (f *fanout) sync() error { return f.each((*route).sync) }

// flush sends the pending steps and waits until they are applied.
func (f *fanout) flush() error {
	if err := f.commit(""); err != nil {
		return err
	}
	return f.sync()
}

// total sums a counter over the groups' latest replies.
func (f *fanout) total(field string) (n int64) {
	for _, g := range f.routes {
		n += intField(g.reply, field)
	}
	return n
}

// failure describes a failed command, or returns "".
func (f *fanout) failure() (text string) {
	for _, g := range f.routes {
		text = cmp.Or(text, stringField(g.reply, "failure"))
	}
	return text
}
