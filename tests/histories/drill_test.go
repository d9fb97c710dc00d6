//go:build integration

package histories

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestDrill(t *testing.T) {
	t.Parallel()
	first := proc.EnvInt(t, "RAFTKV_HISTORY_SEED", tier.Size(5, 1)) // 5 starts with a promotion, and wipes the old voters
	for i := range proc.EnvInt(t, "RAFTKV_HISTORY_SEEDS", tier.Size(1, 32)) {
		t.Run(fmt.Sprint("seed=", first+i), func(t *testing.T) {
			t.Parallel()
			d := newDrill(t, uint64(first+i))
			for range tier.Size(2, 6) {
				d.step()
				d.check()
			}
		})
	}
}

// drill is the state of one seed.
type drill struct {
	t       *testing.T
	rand    *rand.Rand
	began   time.Time
	archive string   // the --backup-to of all nodes, or ""
	groups  []*group // home first

	want    state     // of the current history
	writes  int       // makes each written value unique
	periods []period  // those that the archive covers, oldest first
	quiet   time.Time // since when want has held, or zero if the archive may not cover that
	lost    *period   // the last period of a history that the current step has ended
}

// emptyDrill returns a drill without groups and without an archive.
func emptyDrill(t *testing.T, seed uint64) *drill {
	d := &drill{t: t, rand: rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, seed)))), began: time.Now()}
	for i, s := range settings {
		d.want.settings[i] = s.initial
	}
	return d
}

// newDrill starts one group for an odd seed, and two for an even one.
func newDrill(t *testing.T, seed uint64) *drill {
	d := emptyDrill(t, seed)
	d.archive = t.TempDir()
	layouts := [][2]int{{1, 1}, {1, 2}, {2, 1}, {2, 2}, {3, 1}, {3, 2}} // voters and learners
	names := []string{"home"}
	if seed%2 == 0 {
		names, layouts = append(names, "g2"), layouts[:3]
	}
	for i, name := range names {
		size := pick(d, layouts)
		d.groups = append(d.groups, newGroup(d, i, name, size[0], size[1], d.chance(4)))
	}
	d.startGroups()
	d.check()
	return d
}

// startGroups starts all nodes that are down, and forms one cluster of the groups.
func (d *drill) startGroups() {
	for _, g := range d.groups {
		g.start(g.nodes...)
	}
	for _, g := range d.groups {
		g.adopt(g.nodes[0])
		g.settle()
	}
	if home := d.groups[0]; len(d.groups) > 1 {
		// Moving half of the slots would cost more than all steps, so g2 gets only that of its key.
		home.do("CONFIG", "SET", "cross-slot", "refuse", "move-rate", 0)
		home.do("RAFT.GROUP", "ADD", "g2", d.groups[1].nodes[0].Raft)
		home.do("RAFT.GROUP", "MOVE", 0, 16383, "home")
		home.do("RAFT.GROUP", "MOVE", secondSlot, secondSlot, "g2")
		home.do("CONFIG", "SET", "move-rate", "32mb")
		d.awaitSlots()
	}
}

func (d *drill) awaitSlots() {
	d.await("balanced slots", func() error {
		leader, _, err := d.groups[0].leader()
		if err != nil {
			return err
		}
		groups, err := leader.Groups()
		if err != nil || len(groups) != len(d.groups) {
			return fmt.Errorf("got the groups %v, %v", groups, err)
		}
		return proc.Balanced(groups)
	})
}

// check makes the checks that follow each step. It writes in between, so that the next step has something to keep.
func (d *drill) check() {
	for _, g := range d.groups {
		g.settle()
	}
	d.awaitAgreement()
	d.awaitArchive()
	d.write(false)
	d.awaitAgreement()
	if d.lost != nil {
		d.checkRestore(*d.lost)
		d.lost = nil
	}
	d.checkRestore(pick(d, d.periods))
}

func (d *drill) logf(format string, args ...any) {
	d.t.Helper()
	d.t.Logf("%5.1fs %s", time.Since(d.began).Seconds(), fmt.Sprintf(format, args...))
}

// await is like proc.Eventually, but polls rarely, because many seeds run at once.
func (d *drill) await(what string, check func() error) {
	d.t.Helper()
	proc.Eventually(d.t, 2*proc.Timeout, what, func() error {
		err := check()
		if err != nil {
			time.Sleep(200 * time.Millisecond)
		}
		return err
	})
}

// runCommand runs a subcommand.
func runCommand(t *testing.T, args ...string) (output string, err error) {
	cmd := exec.CommandContext(t.Context(), proc.Build(t), args...)
	cmd.Env = proc.Environ()
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("raftkv %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// run runs a subcommand that must succeed. Like an operator, it repeats one that asks for that, up to twice.
func (d *drill) run(args ...string) string {
	d.t.Helper()
	out, err := runCommand(d.t, args...)
	for i := 0; i < 2 && err != nil && strings.Contains(out, "run this command again to finish"); i++ {
		d.logf("repeating %s: %s", args[0], out[strings.LastIndex(out, "raftkv: "):])
		out, err = runCommand(d.t, args...)
	}
	proc.Must(d.t, err)
	return out
}

// chance returns true once in n calls.
func (d *drill) chance(n int) bool { return d.rand.IntN(n) == 0 }

func pick[T any](d *drill, from []T) T { return from[d.rand.IntN(len(from))] }
