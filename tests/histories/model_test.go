//go:build integration

package histories

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// settings lists the cluster settings that the drill changes, and their defaults.
var settings = [...]struct{ name, initial string }{
	{"maxmemory", "0"}, {"hash-max-listpack-entries", "512"}, {"maxmemory-samples", "5"},
}

// state is what clients can see.
type state struct {
	values [2]string // of each group's key: the numbers of the writes that it has kept
	common
}

// common is the part of a state that the home group decides.
type common struct {
	settings [len(settings)]string
	users    [3]string // the key pattern of u0 to u2, or "" if there is no such user
}

// period is a time in which the state did not change.
type period struct {
	from, to time.Time
	state    state
	cluster  string // the home group's history
}

// write changes each group's key. It also changes a setting and a user, always if the writes are to be lost.
func (d *drill) write(toBeLost bool) {
	home := d.groups[0]
	for _, g := range d.groups {
		d.change(func() {
			d.want.values[g.index] += fmt.Sprint(" ", d.writes)
			g.do("SET", g.key, d.want.values[g.index])
		})
	}
	if toBeLost || d.chance(3) {
		d.change(func() {
			i := d.rand.IntN(len(settings))
			d.want.settings[i] = fmt.Sprint([]int{1 << 30, 200, 6}[i] + d.writes%50)
			home.do("CONFIG", "SET", settings[i].name, d.want.settings[i])
		})
	}
	if toBeLost || d.chance(2) {
		d.change(func() {
			i := d.rand.IntN(len(d.want.users))
			if name := fmt.Sprint("u", i); d.want.users[i] != "" && d.chance(2) {
				d.want.users[i] = ""
				home.do("ACL", "DELUSER", name)
			} else {
				d.want.users[i] = fmt.Sprint("k", d.writes)
				home.do("ACL", "SETUSER", name, "reset", "on", ">secret", "+get", "~"+d.want.users[i])
			}
		})
	}
}

// change records the period that a write ends.
func (d *drill) change(write func()) {
	d.endPeriod()
	d.writes++
	write()
	d.quiet = time.Now()
}

// endPeriod records the time since the last write, without the edges, at which the nodes' clocks may disagree.
func (d *drill) endPeriod() {
	const margin = 25 * time.Millisecond
	time.Sleep(time.Until(d.quiet.Add(3 * margin)))
	d.periods = append(d.periods, period{d.quiet.Add(margin), time.Now().Add(-margin), d.want, d.groups[0].cluster})
}

// endHistory waits until the archive covers all periods, before a step destroys nodes.
func (d *drill) endHistory() {
	d.endPeriod()
	d.awaitArchive()
	last := d.periods[len(d.periods)-1]
	d.lost, d.quiet = &last, time.Time{}
}

// awaitArchive waits until each group has archived a write from after the call.
func (d *drill) awaitArchive() {
	for _, g := range d.groups {
		g.do(g.probe()...)
	}
	for _, g := range d.groups {
		d.await("the archive of group "+g.name, func() error {
			leader, _, err := g.leader()
			if err != nil {
				return err
			}
			reply, err := leader.Do("INFO", "persistence")
			if text := fmt.Sprint(reply); !strings.Contains(text, "archive_restorable:1") || !strings.Contains(text, "archive_lag_ms:0") {
				return fmt.Errorf("got %s, %v", text, err)
			}
			return nil
		})
	}
	if d.quiet.IsZero() {
		d.quiet = time.Now()
	}
}

// awaitAgreement waits until all members show d.want.
func (d *drill) awaitAgreement() {
	d.t.Helper()
	for _, g := range d.groups {
		want := state{common: d.want.common}
		want.values[g.index] = d.want.values[g.index]
		for _, n := range g.members() {
			d.await("the state of "+n.ID, func() error { return compare(n, want, g) })
		}
	}
}

var userPattern = regexp.MustCompile(`user u(\d) [^~]*~(k\d+)`)

// compare returns an error unless n's own replica has the common state and the keys of the given groups.
func compare(n *proc.Node, want state, groups ...*group) error {
	var got state
	var errs []error
	do := func(args ...any) any {
		reply, err := n.Do(args...)
		if err != redis.Nil {
			errs = append(errs, err)
		}
		return reply
	}
	for _, g := range groups {
		got.values[g.index], _ = do("RAFT.READ", "LOCAL", "GET", g.key).(string)
	}
	for i, s := range settings {
		reply, _ := do("CONFIG", "GET", s.name).(map[any]any)
		got.settings[i], _ = reply[s.name].(string)
	}
	for _, m := range userPattern.FindAllStringSubmatch(fmt.Sprint(do("ACL", "LIST")), -1) {
		got.users[m[1][0]-'0'] = m[2]
	}
	if err := errors.Join(errs...); err != nil || got != want {
		return fmt.Errorf("got %q, %v, want %q", got, err, want)
	}
	return nil
}

// restoreArgs returns the arguments of a restore to a random time in p.
func (d *drill) restoreArgs(p period) []string {
	at := p.from.Add(time.Duration(d.rand.Float64() * float64(p.to.Sub(p.from))))
	return []string{"restore", d.archive, "--until", at.UTC().Format(time.RFC3339Nano)}
}

// checkRestore restores a time in p into a node of its own, and compares that node with the record.
func (d *drill) checkRestore(p period) {
	d.t.Helper()
	n, args := proc.NewNode(d.t, "check"), d.restoreArgs(p)
	out := d.run(append(args, "--accept", "weaker-access", "--node-id", n.ID, "--data-dir", n.Dir)...)
	defer n.Kill()
	n.Start()
	d.await("the restored node", n.Ready)
	if err := compare(n, p.state, d.groups...); err != nil {
		d.t.Fatalf("raftkv %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	if p.cluster != d.groups[0].cluster && !strings.Contains(out, "Using history "+p.cluster) {
		d.t.Fatalf("raftkv %s does not name history %s:\n%s", strings.Join(args, " "), p.cluster, out)
	}
}
