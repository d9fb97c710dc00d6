package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// withNewCommands adds commands for one test: some that are new in version 2, and one
// that exists since version 1 but does something else from version 2 on.
func withNewCommands(t testing.TB) {
	t.Helper()
	declare := func(name, syntax string, from uint64) command.Command {
		return command.Command{
			Command: spec.Command{Name: name, Syntax: syntax, Group: "generic", Kind: spec.Write, Keys: spec.OneKey(spec.RW), Since: "1.0.0", Cost: "O(1)", Summary: "For a test."},
			From:    from,
		}
	}
	mark := declare("MARK", "key", 2)
	mark.Write = func(tx *keyspace.Txn, args command.Args, w *resp.Writer) error {
		tx.SetString(args[1], []byte("marked"), 0)
		w.OK()
		return nil
	}
	marked := declare("MARKED", "key", 2)
	marked.Kind = spec.Read
	marked.Read = func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		w.Int(int64(v.ClusterVersion))
		return nil
	}
	which := declare("WHICH", "key", 0)
	which.Write = func(tx *keyspace.Txn, args command.Args, w *resp.Writer) error {
		tx.SetString(args[1], fmt.Append(nil, tx.ClusterVersion), 0)
		w.Int(int64(tx.ClusterVersion))
		return nil
	}
	which.Grows = func(v *keyspace.View, _ command.Args) int64 { return int64(v.ClusterVersion) << 20 }
	old, fresh := mark, mark
	old.Name, old.From, old.Container = "OLD", 0, "MARKS"
	fresh.Name, fresh.Container = "FRESH", "MARKS"
	marks := declare("MARKS", "", 0)
	marks.Sub = []command.Command{old, fresh}
	all := declare("ALL", "", 2)
	old.Container = "ALL"
	all.Sub = []command.Command{old}
	late := mark
	late.Name, late.From = "LATE", feature.Newest
	before := table
	extended := dispatch.NewTable(append(generic.All(types.Table()), mark, marked, which, marks, all, late))
	table = func() *dispatch.Table { return extended }
	t.Cleanup(func() { table = before })
}

// oldRig is a rig whose cluster is at version 1.
func oldRig(t testing.TB) *rig {
	r := &rig{t: t, m: New(), now: start}
	r.system(system.ClusterInit("test"))
	return r
}

const noMark = "-ERR unknown command 'MARK', with args beginning with: 'k' "

// A command that is too new is unknown on every path until the cluster version is raised.
func TestCommandTooNew(t *testing.T) {
	withNewCommands(t)
	r := oldRig(t)
	lookup := func(line string) string {
		_, err := r.m.Lookup(words(line))
		return fmt.Sprint(err)
	}
	unknown := fmt.Sprint(resp.UnknownCommand(words("MARK k")))
	r.want("unknown command", unknown, strings.TrimPrefix(noMark, "-"))
	r.want("Lookup", lookup("MARK k"), unknown)
	r.want("Lookup with a wrong number of arguments", lookup("MARK"), fmt.Sprint(resp.UnknownCommand(words("MARK"))))
	r.want("Lookup of a subcommand", lookup("MARKS FRESH k"), fmt.Sprint(resp.UnknownSubcommand([]byte("MARKS"), []byte("FRESH"))))
	r.want("Lookup of its neighbour", lookup("MARKS OLD k"), "<nil>")
	for _, line := range []string{"ALL", "ALL OLD k", "ALL OLD", "ALL NONE"} {
		r.want("Lookup of "+line, lookup(line), fmt.Sprint(resp.UnknownCommand(words(line))))
	}
	r.want("logged", r.do("MARK k", "SET a 1", "MARK k", "WHICH v"), noMark+" +OK "+noMark+" :1")
	exec := entry.Proposal{Atomic: true, Commands: writes("SET a 2", "MARK k", "GET a")}
	r.want("in a transaction", r.apply(exec)[0], "*3 +OK "+noMark+" $1 2")
	got, err := r.read(start, "MARKED k", "EXISTS k")
	if err != nil {
		t.Fatal(err)
	}
	r.want("read", got, strings.Replace(noMark, "MARK", "MARKED", 1)+" :0")
	small := r.m.Growth(0, words("WHICH v"))

	// The version rises mid-entry, so the earlier commands still run at the old version.
	replies := r.apply(
		entry.Proposal{Commands: writes("WHICH v", "MARK k")},
		entry.Proposal{System: true, Commands: []entry.Command{system.ClusterVersion(2)}},
		entry.Proposal{Commands: writes("WHICH v", "MARK k")},
	)
	r.want("the raise", strings.Join(replies, " | "), ":1 "+noMark+" | +OK | :2 +OK")
	r.want("Lookup after it", lookup("MARK k")+lookup("MARKS FRESH k")+lookup("ALL OLD k"), "<nil><nil><nil>")
	r.want("Lookup with a wrong number of arguments", lookup("MARK"), "ERR wrong number of arguments for 'mark' command")
	if got, err = r.read(start, "MARKED k", "EXISTS k"); err != nil {
		t.Fatal(err)
	}
	r.want("read", got, ":2 :1")
	if got, err = r.read(start, "MARKED k"); err != nil {
		t.Fatal(err)
	}
	r.want("read", got, ":2")
	if more := r.m.Growth(0, words("WHICH v")) - small; more != 1<<20 {
		t.Errorf("Growth saw version %d more, want 1", more>>20)
	}
	// All Machines share the pooled command cache.
	old := oldRig(t)
	if got, _ = old.read(start, "MARKED k"); got != strings.Replace(noMark, "MARK", "MARKED", 1) {
		t.Errorf("in another, older cluster: %q", got)
	}
	if v := r.copy().Version(); v != 2 {
		t.Errorf("restored at version %d", v)
	}
}

// Clients learn the remedy, but the replies of Apply stay those of older binaries.
func TestCommandNeedsFinalizing(t *testing.T) {
	withNewCommands(t)
	r := oldRig(t)
	r.system(system.ClusterVersion(feature.LastAutomatic))
	for _, line := range []string{"LATE k", "RAFT.FENCE LATE k"} {
		_, err := r.m.Lookup(words(line))
		if got := fmt.Sprint(err); !strings.HasPrefix(got, "ERR unknown command") || !strings.Contains(got, "raftkv upgrade") {
			t.Errorf("%s: got %s", line, got)
		}
	}
	r.want("logged", r.do("LATE k"), strings.Replace(noMark, "MARK", "LATE", 1))
}

// A Machine without a cluster runs at the newest version.
func TestFreshMachineHasAllCommands(t *testing.T) {
	withNewCommands(t)
	m := New()
	if _, err := m.Lookup(words("MARK k")); err != nil {
		t.Error(err)
	}
	w := resp.NewWriter(2, nil)
	if err := m.Read(&entry.Proposal{Commands: writes("MARKED k")}, start, w); err != nil || short(w) != fmt.Sprintf(":%d", feature.Newest) {
		t.Errorf("%q, %v", short(w), err)
	}
}

// No command may require a version above feature.Newest.
func TestNoCommandExceedsNewestVersion(t *testing.T) {
	var check func(list []command.Command)
	check = func(list []command.Command) {
		for i := range list {
			if list[i].From > feature.Newest {
				t.Errorf("%s comes with version %d, and this binary supports up to %d", list[i].FullName(), list[i].From, feature.Newest)
			}
			check(list[i].Sub)
		}
	}
	check(generic.All(types.Table()))
}

// Early binaries logged users at version 1. Replaying such a log must give the same state as their
// snapshot.
func TestUsersOfVersionOne(t *testing.T) {
	r := oldRig(t)
	users := system.UsersSet(0, system.UserChange{Name: "bob", Rules: "on"})
	if err := r.m.CheckSupported(users.Args); err == nil || !strings.Contains(err.Error(), "knows cluster version 2, and the cluster is at 1") || r.m.HasAccess() {
		t.Errorf("admitted at version 1: %v", err)
	}
	r.want("in the log", r.system(users), "+OK")
	if got := r.copy(); got.Digest() != r.m.Digest() || got.Version() != 1 {
		t.Errorf("a snapshot of it gives a different state, of version %d", got.Version())
	}
	r.want("the raise", r.system(system.ClusterVersion(2)), "+OK")
	if err := r.m.CheckSupported(users.Args); err != nil || !r.m.HasAccess() {
		t.Errorf("at version 2: %v", err)
	}
	r.want("never back", r.system(system.ClusterVersion(1)), "-ERR the cluster is at version 2 already")
}

// Continuing past an unsupported version would diverge from the nodes that support it.
func TestUnknownVersionStopsTheMachine(t *testing.T) {
	r := oldRig(t)
	defer func() {
		want := fmt.Sprintf("fsm: log entry was written by a newer version: cluster version %d, but this binary supports up to %d", feature.Newest+1, feature.Newest)
		if got := recover(); got != want {
			t.Errorf("panicked with %v, want %q", got, want)
		}
	}()
	r.system(system.ClusterVersion(feature.Newest + 1))
}

func TestRebootstrapKeepsVersion(t *testing.T) {
	for version, r := range map[uint64]*rig{1: oldRig(t), feature.Newest: newRig(t)} {
		if err := r.m.Rebootstrap("another", []system.Member{{ID: "n1"}}); err != nil {
			t.Fatal(err)
		}
		if got := r.m.Version(); got != version {
			t.Errorf("version %d became %d", version, got)
		}
	}
}

// Restoring a snapshot at any position must give the same state as applying the whole log, whose
// commands behave differently before and after a version change.
func TestReplicasAgreeAcrossUpgrade(t *testing.T) {
	withNewCommands(t)
	rnd := rand.New(rand.NewPCG(1, 2))
	for cut := range 20 {
		raise := rnd.IntN(20)
		whole, other := New(), follower{Machine: New()}
		for i := range 20 {
			b := &entry.Batch{Version: 1, ID: rnd.Uint64(), Now: start + int64(i)}
			if i > raise {
				b.Version = 2
			}
			if i == 0 {
				b.Proposals = append(b.Proposals, entry.Proposal{System: true, Commands: []entry.Command{system.ClusterInit("agree")}})
			}
			for j := range 4 {
				if i == raise && j == 2 {
					b.Version = 2
					b.Proposals = append(b.Proposals, entry.Proposal{System: true, Commands: []entry.Command{system.ClusterVersion(2)}})
				}
				line := []string{"MARK k%d", "WHICH k%d", "SET k%d v", "MARKS FRESH k%d", "DEL k%d"}[rnd.IntN(5)]
				b.Proposals = append(b.Proposals, entry.Proposal{Atomic: j == 3, Commands: writes(fmt.Sprintf(line, rnd.IntN(9)))})
			}
			applyBoth(t, Position{Index: uint64(i + 1), Term: 1}, b, whole, &other)
			if i == cut {
				other.Machine = restartFollower(t, whole, other.Machine)
			}
		}
		if a, b := stream(t, whole), stream(t, other.Machine); !bytes.Equal(a, b) || whole.Version() != 2 {
			t.Fatalf("raised at %d, cut at %d: the states differ, or are at version %d", raise, cut, whole.Version())
		}
	}
}
