//go:build integration

package commands

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// docs holds a command's history and deprecation from COMMAND DOCS.
type docs struct {
	flags      string
	deprecated string
	history    []string // versions
}

// docsOf parses a RESP2 reply of COMMAND DOCS, including subcommands.
func docsOf(t *testing.T, raw []byte) map[string]docs {
	t.Helper()
	reply, err := resp.Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	all := make(map[string]docs)
	var read func(list resp.Value)
	read = func(list resp.Value) {
		for i := 0; i+1 < len(list.Elems); i += 2 {
			about, d := list.Elems[i+1], docs{}
			if v, ok := about.Lookup("doc_flags"); ok {
				for _, flag := range v.Elems {
					d.flags += flag.Text() + " "
				}
			}
			if v, ok := about.Lookup("deprecated_since"); ok {
				d.deprecated = v.Text()
			}
			if v, ok := about.Lookup("history"); ok {
				for _, change := range v.Elems {
					if len(change.Elems) != 2 || change.Elems[1].Text() == "" {
						t.Errorf("%s: a change without a text", list.Elems[i].Text())
					}
					d.history = append(d.history, change.Elems[0].Text())
				}
			}
			all[list.Elems[i].Text()] = d
			if subs, ok := about.Lookup("subcommands"); ok {
				read(subs)
			}
		}
	}
	read(reply)
	return all
}

// TestHistoryIsRedis compares command history and deprecation with a real server.
func TestHistoryIsRedis(t *testing.T) {
	raw, err := realredis.Followed.Run(t).Client(t).Do([][]byte{[]byte("COMMAND"), []byte("DOCS")})
	if err != nil {
		t.Fatal(err)
	}
	ours, theirs := docsOf(t, describeAll(t, cmdCommandDocs, "COMMAND", "DOCS")), docsOf(t, raw)
	compared := 0
	for name, want := range theirs {
		got, ok := ours[name]
		if !ok {
			continue
		}
		compared++
		afterFork := func(version string) bool { return strings.HasPrefix(version, "8.") } // Redis and Valkey have diverged
		got.history, want.history = slices.DeleteFunc(got.history, afterFork), slices.DeleteFunc(want.history, afterFork)
		if got.flags != want.flags || got.deprecated != want.deprecated || !slices.Equal(got.history, want.history) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
	if compared < 200 {
		t.Errorf("%d commands were compared", compared)
	}
}
