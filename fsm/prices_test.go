package fsm

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/internal/machine/luahost"
	"github.com/raftkv/raftkv/fsm/search/ddl"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestEveryCommandHasPriceCase makes sure that TestPricesMatchCosts, in the timing tier, measures
// each command that a script can call.
func TestEveryCommandHasPriceCase(t *testing.T) {
	measured := map[string]bool{}
	p := newPriceRig(t, priceData{members: 3}, feature.Newest)
	for _, line := range priceCases(t) {
		cmds := commandsOf(p.parse(line).calls)
		args := cmds[len(cmds)-1].Args
		c, err := table().Find(args, feature.Newest)
		if err == nil {
			measured[c.FullName()] = true
			continue
		}
		conn := luahost.ConnCommands()
		i := slices.IndexFunc(conn, func(c *spec.Command) bool { return dispatch.IsKeyword(args[0], c.Name) && c.Accepts(len(args)) })
		if i < 0 {
			t.Fatalf("%s: %v", line, err)
		}
		measured[conn[i].FullName()] = true
	}
	check := func(c *spec.Command) {
		if !measured[c.FullName()] {
			t.Errorf("%s has no line in testdata/prices.txt", c.FullName())
		}
	}
	var checkAll func([]dispatch.Command)
	checkAll = func(all []dispatch.Command) {
		for i := range all {
			switch c := &all[i]; {
			case c.Group == spec.Scripting, c.InMachine: // these pay for the commands that they run
			case c.Flags&spec.NoScript != 0 && c.Write == nil, c.Name == ddl.NameDelDocs:
			case c.Children != nil:
				checkAll(c.Children.All())
			default:
				check(c.Spec())
			}
		}
	}
	checkAll(table().All())
	for _, c := range luahost.ConnCommands() {
		check(c)
	}
}

var recordPrices = flag.Bool("record-prices", false, "write the prices of the newest cluster version to testdata")

// TestPricesAreFrozen compares prices with recorded ones. A price decides where a script or an entry
// ends, so it must not change within a released cluster version. Those of version 7 were recorded
// with the release that has this version.
func TestPricesAreFrozen(t *testing.T) {
	for version := uint64(7); version <= feature.Newest; version++ {
		if version > 7 && version < 12 { // no release has stopped at these versions
			continue
		}
		comparePrices(t, fmt.Sprintf("testdata/prices-v%d.txt", version), version, false)
		if version >= feature.ColdValues {
			comparePrices(t, fmt.Sprintf("testdata/prices-v%d-cold.txt", version), version, true)
		}
	}
}

func comparePrices(t *testing.T, file string, version uint64, cold bool) {
	small := newPriceRig(t, priceData{name: "small", members: 20, cold: cold}, version)
	wide := newPriceRig(t, priceData{name: "wide", members: 6, width: 500, cold: cold}, version)
	prices := func(line string) string {
		small.resetFor(line)
		wide.resetFor(line)
		return fmt.Sprintf("%d %d\t%s\n", small.scriptSteps(line, small.parse(line).eval(1)), wide.scriptSteps(line, wide.parse(line).eval(1)), line)
	}
	if *recordPrices && version == feature.Newest {
		text := ""
		for _, line := range priceCases(t) {
			text += prices(line)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	recorded, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for want := range strings.Lines(string(recorded)) {
		_, line, _ := strings.Cut(strings.TrimSpace(want), "\t")
		if got := prices(line); got != want {
			t.Errorf("%s: got %q, want %q", file, got, want)
		}
	}
}

// A node with replies and a backlog must charge the same steps as a restored node with neither.
func TestPricesAreTheSameOnAllReplicas(t *testing.T) {
	leader := newPriceRig(t, priceData{members: 130, width: 70}, feature.Newest)
	follower := *leader
	follower.rig = &rig{t: t, m: leader.copy(), index: leader.index, now: leader.now}
	for _, line := range priceCases(t) {
		cmds := commandsOf(leader.parse(line).calls)
		if !allOf(cmds, spec.Read, spec.Write) || line == "FLUSHALL" {
			continue
		}
		leader.resetFor(line)
		follower.resetFor(line)
		want, _ := leader.entrySteps(cmds, resp.NewWriter(2, nil))
		if got, _ := follower.entrySteps(cmds, nil); got != want {
			t.Errorf("%s: %d steps on the follower, %d on the leader", line, got, want)
		}
	}
}

// The cost of a page does not depend on the size of the sorted set.
func TestSortPaysOnlyForItsPage(t *testing.T) {
	members := tier.Size(3_000, 300_000)
	r := newRig(t)
	r.eval(fmt.Sprintf("for i = 1, %d do redis.call('zadd', 'z', i, i) end", members))
	r.set(system.ScriptMaxSteps, 100_000)
	r.want("50 pages", r.eval("for i = 1, 50 do redis.call('sort', 'z', 'by', 'nosort', 'limit', 50 * i, 10) end"), "$-1")
}

// A command whose arguments multiply its work stops when the script's steps are used up, not at its end.
func TestCommandStopsAtTheStepLimit(t *testing.T) {
	const limit = 100_000
	p := newPriceRig(t, priceData{members: 1000}, feature.Newest)
	p.reset()
	p.set(system.ScriptMaxSteps, limit)
	for _, line := range []string{
		"SUNIONSTORE k 500*set", "SINTERCARD 501 one 500*set ; SDIFF set 500*one", "ZUNION 500 500*zset", "ZINTERCARD 500 500*zset",
		"SORT list BY nosort" + strings.Repeat(" GET w:*", 500), "XREADGROUP GROUP g c STREAMS 500*stream 500*0",
	} {
		reply := p.apply(p.parse(line).eval(100))[0]
		if steps := p.m.scripts.Runner.Steps; !strings.Contains(reply, system.ScriptMaxSteps) || steps > 3*limit {
			t.Errorf("%.50s: got %.100q after %d steps, want the limit after about %d", line, reply, steps, limit)
		}
	}
	p.want("what they wrote", p.do("EXISTS k"), ":0")
}

// Loading a library runs its code, so the budget of an entry has to see those steps.
func TestLoadingLibraryCountsSteps(t *testing.T) {
	r := newRig(t)
	const library = "#!lua name=l\nlocal n = 0 for i = 1, 1e5 do end redis.register_function('f', function() n = n + 1 end)"
	for _, args := range [][]string{{"FUNCTION", "LOAD", library}, {"FCALL", "f", "0"}} {
		if reply := r.run(args...); r.m.scripts.Runner.Steps < 1e5 {
			t.Errorf("%s answered %q after %d steps, want at least 100,000", args[0], reply, r.m.scripts.Runner.Steps)
		}
	}
}
