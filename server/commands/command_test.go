package commands

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/tests/support/golden"
)

// declareAll returns a Shared that has only the declarations of all commands.
func declareAll() *session.Shared {
	sh := &session.Shared{Machine: fsm.New()}
	sh.Declare(sessionCommands())
	return sh
}

// describeAll returns the RESP2 reply of a form of COMMAND.
func describeAll(t *testing.T, run handler, words ...string) []byte {
	t.Helper()
	var args [][]byte
	for _, word := range words {
		args = append(args, []byte(word))
	}
	w := resp.NewWriter(2, nil)
	if err := run(new(Server).noClient(declareAll()), args, w); err != nil {
		t.Fatal(err)
	}
	return w.Bytes()
}

// commandExceptions are the intended differences between COMMAND INFO and Redis 7.0.15.
// They are the table in DESIGN.md; each row has names and a reason.
func commandExceptions(t *testing.T) golden.Exceptions {
	t.Helper()
	design, err := os.ReadFile("DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, ok := strings.Cut(string(design), "| COMMAND INFO of | why it differs from Redis 7.0.15 |\n|---|---|\n")
	if !ok {
		t.Fatal("DESIGN.md has no table of COMMAND INFO")
	}
	table, _, _ = strings.Cut(strings.TrimSpace(table), "\n\n")
	all := golden.Exceptions{}
	for row := range strings.SplitSeq(table, "\n") {
		cells := strings.Split(row, " | ")
		if len(cells) != 2 {
			t.Fatalf("row %q", row)
		}
		for name := range strings.FieldsSeq(strings.NewReplacer("`", "", ",", "").Replace(strings.TrimPrefix(cells[0], "| "))) {
			all[strings.ReplaceAll(name, "/", "|")] = strings.TrimSuffix(cells[1], " |")
		}
	}
	return all
}

// TestCommandInfoIsRedis compares COMMAND INFO for every command with a real Redis.
func TestCommandInfoIsRedis(t *testing.T) {
	want, err := golden.Commands()
	if err != nil {
		t.Fatal(err)
	}
	declared := declareAll().Catalog
	reply, err := resp.Parse(describeAll(t, cmdCommandInfo, "COMMAND"))
	if err != nil {
		t.Fatal(err)
	}
	got, err := golden.FromReply(reply)
	if err != nil {
		t.Fatal(err)
	}
	if len(got) < 100 {
		t.Errorf("%d commands only", len(got))
	}
	got = slices.DeleteFunc(got, func(c golden.Command) bool { // the recorded server has no modules
		decl, _ := declared.ByName([]byte(c.Name))
		return decl.Group.Module() != ""
	})
	for _, line := range golden.Compare(got, want, commandExceptions(t)) {
		t.Error(line)
	}
}

// ACLs refer to commands by ID, so IDs must be unique.
func TestIDs(t *testing.T) {
	names := map[uint32]string{}
	note := func(c *spec.Command) {
		if other := names[c.ID]; other != "" || c.ID == 0 {
			t.Errorf("%s has the ID %d of %q", c.FullName(), c.ID, other)
		}
		names[c.ID] = c.FullName()
	}
	all := declareAll().Catalog.All
	for i := range all {
		note(&all[i])
		for j := range all[i].Subcommands {
			note(&all[i].Subcommands[j])
		}
	}
}
