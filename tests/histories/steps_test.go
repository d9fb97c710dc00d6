//go:build integration

package histories

import (
	"slices"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// step draws steps until one is possible.
func (d *drill) step() {
	steps := []func() bool{d.promote, d.promote, d.promote, d.failback, d.failback, d.recover, d.recover, d.restore, d.wipe, d.wipe, d.restart, d.restart}
	for !pick(d, steps)() {
	}
}

// someGroups returns all groups half of the time, and otherwise one.
func (d *drill) someGroups() []*group {
	if d.chance(2) {
		return d.groups
	}
	return []*group{pick(d, d.groups)}
}

// loseWrites makes writes while the survivors of the given groups are down, and then sets d.want to what they have.
func (d *drill) loseWrites(groups ...*group) {
	kept := d.want
	d.write(true)
	d.endHistory()
	for _, g := range groups {
		if d.want.values[g.index] = kept.values[g.index]; g.index == 0 {
			d.want.common = kept.common
		}
	}
}

// promote loses the voters of some groups, along with writes that their learners have missed.
func (d *drill) promote() bool {
	groups, pause := d.someGroups(), d.chance(2)
	var voters, learners []*proc.Node
	for _, g := range groups {
		if len(g.learners) == 0 {
			return false
		}
		voters, learners = append(voters, g.voters...), append(learners, g.learners...)
	}
	d.logf("promote %s, after %s: %s", ids(learners), map[bool]string{false: "a kill", true: "a pause"}[pause], ids(voters))
	kill(learners...)
	d.loseWrites(groups...)
	for _, n := range voters {
		if pause {
			n.Signal(syscall.SIGSTOP)
		} else {
			n.Kill()
		}
	}
	for _, g := range groups {
		g.start(g.learners...)
	}
	for _, n := range learners {
		d.await("the start of "+n.ID, func() error { _, err := n.Status(); return err })
	}
	d.run(append([]string{"promote", "--isolated", "--wait", "2m"}, addrs(learners)...)...)
	for _, g := range groups {
		g.adopt(g.learners[0])
	}
	return true
}

// failback moves the votes of some groups to the other region, whose nodes return if they are down.
func (d *drill) failback() bool {
	groups := d.someGroups()
	var targets []*proc.Node
	for _, g := range groups {
		region := g.east
		if slices.Contains(region, g.voters[0]) {
			region = g.west
		}
		if len(without(region, g.voters)) == 0 {
			return false
		}
		targets = append(targets, region...)
	}
	d.logf("failback to %s", ids(targets))
	args := []string{"failback", "--wait", "2m"}
	var named []*proc.Node
	for _, g := range groups {
		own := without(targets, without(targets, g.nodes))
		g.start(own...)
		g.settle()
		// The operator cannot fail back to a node that a recovery has left behind, unless it has joined again.
		own = slices.DeleteFunc(own, func(n *proc.Node) bool {
			s, err := n.Status()
			return !slices.Contains(g.members(), n) && (err != nil || s.Role != "retired")
		})
		if named = append(named, own...); len(own) > 0 {
			args = append(args, "--via", g.voters[0].RESP)
		}
	}
	if len(named) > 0 {
		d.run(append(args, addrs(named)...)...)
	}
	return true
}

// recover loses all members of a group but one. If the others have a quorum without it, they make writes that it misses.
func (d *drill) recover() bool {
	g := pick(d, d.groups)
	survivor := pick(d, g.members())
	voters := without(g.voters, []*proc.Node{survivor})
	if len(voters) == 0 && len(d.groups) == 1 {
		return false
	}
	destroyed := voters[min(len(g.voters)/2, len(voters)):] // the others are no majority
	d.logf("recover %s; destroyed: %s", survivor.ID, ids(destroyed))
	if 2*len(voters) > len(g.voters) {
		survivor.Kill()
		d.loseWrites(g)
	} else {
		d.endHistory()
	}
	kill(g.members()...)
	g.wipe(destroyed...)
	d.run("recover", "--yes", "--data-dir", survivor.Dir)
	g.adopt(survivor.Start())
	if len(d.groups) > 1 {
		d.groups[0].do("RAFT.GROUP", "ADD", g.name, survivor.Raft, "FORCE")
		d.awaitSlots()
	}
	return true
}

// restore loses every disk, and builds a new cluster from a random time in the archive.
func (d *drill) restore() bool {
	d.write(true)
	d.endHistory()
	p, first := pick(d, d.periods), d.groups[0].nodes[0]
	args := d.restoreArgs(p)
	d.logf("restore %s", args[len(args)-1])
	for _, g := range d.groups {
		g.wipe(g.nodes...)
	}
	offline := append(slices.Clip(args), "--accept", "weaker-access", "--node-id", first.ID, "--data-dir", first.Dir)
	if len(d.groups) > 1 {
		offline = append(offline, "--no-keys")
	}
	d.run(offline...)
	d.groups[0].start(first)
	d.await("the restored node", first.Ready)
	if d.startGroups(); len(d.groups) > 1 {
		d.run(append(args, "--node", first.RESP, "--replace")...)
	}
	d.want, d.quiet = p.state, time.Time{}
	return true
}

// wipe starts nodes with empty disks: those of a region that do not vote, or one of three voters.
func (d *drill) wipe() bool {
	g := pick(d, d.groups)
	nodes := without(pick(d, [][]*proc.Node{g.east, g.east, g.west}), g.voters)
	if len(nodes) == 0 && len(g.voters) >= 3 {
		nodes = []*proc.Node{pick(d, g.voters)}
	}
	if len(nodes) == 0 {
		return false
	}
	d.logf("wipe %s", ids(nodes))
	g.wipe(nodes...)
	g.start(nodes...)
	return true
}

// restart brings back all nodes of some groups, after killing none, one or all of those that run.
func (d *drill) restart() bool {
	for _, g := range d.someGroups() {
		up := g.up()
		killed := pick(d, [][]*proc.Node{nil, {pick(d, up)}, up})
		if len(killed) == 0 && len(up) == len(g.nodes) {
			killed = up
		}
		d.logf("restart %s", ids(without(g.nodes, without(up, killed))))
		kill(killed...)
		g.start(g.nodes...)
	}
	return true
}
