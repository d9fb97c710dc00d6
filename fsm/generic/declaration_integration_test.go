//go:build integration

package generic_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/cmdtest"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// extended lists the commands that have an argument from a newer Redis.
var extended = map[string]string{
	"ZRANK": "WITHSCORE, of 7.2", "ZREVRANK": "WITHSCORE, of 7.2",
	"DEBUG": "the server has the declaration that COMMAND shows",
}

// TestCommandInfoSameAsRedis compares COMMAND INFO. It skips subcommand lists, because Redis
// returns them in hash order and some MEMORY subcommands are not data commands.
func TestCommandInfoSameAsRedis(t *testing.T) {
	real := cmdtest.StartRedis70(t, cmdtest.NewStore(2))
	for _, c := range flat(generic.All(types.Table())) {
		if newer(c) || c.Name == "SCAN" { // its tips have changed; see TestNewerCommandInfo
			continue
		}
		var w resp.Writer
		w.Array(1)
		spec.WriteInfo(&w, &c.Command)
		got, want := string(w.Bytes()), string(real.Do("COMMAND", "INFO", c.FullName()))
		if c.Runs != spec.NoScriptRef { // Redis 8.10 adds a flag
			n := len(c.FlagNames())
			want = strings.Replace(want, fmt.Sprintf("*%d\r\n+", n-1), fmt.Sprintf("*%d\r\n+", n), 1)
			want = strings.Replace(want, "+movablekeys\r\n", "+movablekeys\r\n+script_runner\r\n", 1)
		}
		if len(c.Sub) > 0 {
			got, want = cutSubcommands(got), cutSubcommands(want)
		}
		if got != want && extended[c.Name] == "" {
			t.Errorf("%s\n got %q\nwant %q", c.FullName(), got, want)
		}
	}
}

// TestNewerCommandInfo compares COMMAND INFO with the server that introduced or changed a command.
func TestNewerCommandInfo(t *testing.T) {
	for ref, names := range map[*realredis.Reference][]string{
		realredis.Redis8:  {"DELEX", "DIGEST", "HGETDEL", "HGETEX", "HSETEX", "INCREX", "MSETEX", "SCAN", "SET"},
		realredis.Valkey9: {"DELIFEQ"},
	} {
		real := cmdtest.NewRedis(t, ref.Run(t).Client(t))
		for _, c := range generic.All(types.Table()) {
			if !slices.Contains(names, c.Name) {
				continue
			}
			var w resp.Writer
			w.Array(1)
			spec.WriteInfo(&w, &c.Command)
			if got, want := string(w.Bytes()), string(real.Do("COMMAND", "INFO", c.Name)); got != want {
				t.Errorf("%s\n got %q\nwant %q", c.Name, got, want)
			}
		}
	}
}

// newer reports whether c was added after Redis 7.0, or is in a module there.
func newer(c command.Command) bool { return c.Since > "7.1" || c.Group.Module() != "" }

func cutSubcommands(info string) string {
	end := strings.Index(info[len("*1\r\n*10\r\n"):], "\r\n*10\r\n") + len("*1\r\n*10\r\n")
	return info[:strings.LastIndex(info[:end], "*")]
}

// TestCommandDocsSameAsRedis compares the arguments in COMMAND DOCS. It ignores per-argument
// versions and the names of choices, which a syntax line lacks. For GEOSEARCH and GEOSEARCHSTORE,
// Redis attaches BYRADIUS and BYBOX to the value that follows.
func TestCommandDocsSameAsRedis(t *testing.T) {
	real := cmdtest.StartRedis70(t, cmdtest.NewStore(2))
	for _, c := range generic.All(types.Table()) {
		if newer(c) {
			continue
		}
		var w resp.Writer
		spec.WriteDocs(&w, &c.Command)
		ours, _ := cmdtest.ParseReply(t, w.Bytes())
		theirs, _ := cmdtest.ParseReply(t, real.Do("COMMAND", "DOCS", c.FullName()))
		got, want := describe(field(ours, "arguments")), describe(field(theirs.([]any)[1], "arguments"))
		for _, choice := range []string{"radius_m_or_km_or_ft_or_mi block BYRADIUS (radius double", "width_height_m_or_km_or_ft_or_mi block BYBOX (width double"} {
			words := strings.Fields(choice)
			name := map[string]string{"BYRADIUS": "circle", "BYBOX": "box"}[words[2]]
			got = strings.Replace(got, choice, name+" block ("+strings.TrimPrefix(words[3], "(")+" double "+words[2], 1)
		}
		if got != want && extended[c.Name] == "" && newForms[c.Name] == 0 {
			t.Errorf("%s\n got %s\nwant %s", c.FullName(), got, want)
		}
		for _, name := range []string{"since", "group", "deprecated_since"} {
			if name == "deprecated_since" && c.Group == spec.String && strings.Contains(c.Deprecated, "`SET` with the `") && c.Name != "GETSET" {
				continue // only 7.2 deprecates SETNX, SETEX and PSETEX; the server tests cover that
			}
			if got, want := field(ours, name), field(theirs.([]any)[1], name); got != want {
				t.Errorf("%s: %s is %v, want %v", c.FullName(), name, got, want)
			}
		}
	}
}

// field looks up a name in a flattened map.
func field(m any, name string) any {
	list, _ := m.([]any)
	for i := 0; i+1 < len(list); i += 2 {
		if list[i] == name {
			return list[i+1]
		}
	}
	return nil
}

// describe formats an argument list.
func describe(args any) string {
	list, _ := args.([]any)
	var b strings.Builder
	for _, a := range list {
		for _, name := range []string{"name", "type", "token", "key_spec_index", "flags"} {
			if v := field(a, name); v != nil && (name != "name" || field(a, "type") != "oneof") {
				fmt.Fprintf(&b, "%v ", v)
			}
		}
		if inner := field(a, "arguments"); inner != nil {
			fmt.Fprintf(&b, "(%s) ", describe(inner))
		}
	}
	return b.String()
}
