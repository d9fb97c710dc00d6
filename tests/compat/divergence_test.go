//go:build integration

package compat

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

var rewrite = flag.Bool("rewrite", false, "regenerate testdata/divergences.md")

// TestTable checks that the two references differ in each example of the table, that we answer
// like the one that we follow, and that testdata/divergences.md says so.
func TestTable(t *testing.T) {
	latest, former := examples(t, redis72), examples(t, redis70)
	table := "| what | for example | Redis 7.0.15 | Valkey 8.0 | ours follows |\n|---|---|---|---|---|\n"
	for i, a := range divergences {
		theirs, follows := former[i].theirs, "7.0"
		if a.follows == redis72 {
			theirs, follows = latest[i].theirs, "7.2"
		}
		if former[i].theirs == latest[i].theirs {
			t.Errorf("%s: both answer %s", a.what, theirs)
		}
		if ours := latest[i].ours; ours != theirs {
			t.Errorf("%s: ours answers %s, %s %s", a.what, ours, follows, theirs)
		}
		table += fmt.Sprintf("| %s | `%s` | %s | %s | %s |\n", a.what, strings.Join(a.example, "`, `"), former[i].theirs, latest[i].theirs, follows)
	}
	const file, begin, end = "testdata/divergences.md", "<!-- between -->\n", "<!-- end -->\n"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, ok := bytes.Cut(text, []byte(begin))
	shown, after, ok2 := bytes.Cut(rest, []byte(end))
	switch {
	case !ok || !ok2:
		t.Fatalf("%s has no table markers", file)
	case string(shown) == table:
	case *rewrite && !t.Failed():
		if err := os.WriteFile(file, fmt.Appendf(nil, "%s%s%s%s%s", before, begin, table, end, after), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Errorf("%s has an outdated table (go test -tags integration ./tests/compat -run TestTable -rewrite):\n%s", file, table)
	}
}

type answers struct{ ours, theirs string }

// examples runs each example of the table on a reference and on our Machine, and returns the
// replies to the last command lines.
func examples(t *testing.T, ref *realredis.Reference) (all []answers) {
	r, err := newRig(ref)
	realredis.Must(t, err)
	defer r.close()
	for _, a := range divergences {
		p := &player{rig: r, session: session{proto: 2}}
		if err := p.begin(); err != nil {
			t.Fatal(err)
		}
		var last answers
		for _, line := range a.example {
			args := words(strings.Fields(line)...)
			theirs, err := r.conn.Do(args)
			if err != nil {
				t.Fatal(err)
			}
			ours, _, err := p.runOurs(args)
			if err != nil {
				t.Fatal(err)
			}
			last = answers{cell(t, ours), cell(t, theirs)}
		}
		all = append(all, last)
	}
	return all
}

// cell is a reply as a cell of the table.
func cell(t *testing.T, raw []byte) string {
	v, err := resp.Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(strings.TrimSpace(resp.FormatCLI(v)), "\n", " ")
	return "`" + strings.ReplaceAll(text, "|", `\|`) + "`"
}
