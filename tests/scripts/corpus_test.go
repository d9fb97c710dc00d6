package scripts

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm"
)

// Every script must describe itself and justify any restriction on its targets. Every step must
// have a reply, and every data command must appear in a script.
func TestCorpusIsComplete(t *testing.T) {
	used := map[string]bool{}
	for _, s := range corpus(t) {
		if len(s.Items) == 0 || !strings.HasPrefix(s.Items[0].Text, "# ") || strings.HasPrefix(s.Items[0].Text, "# @") {
			t.Errorf("%s has no description", s.Path)
		}
		if s.Marks["differs"] == "" && s.Has("differs") {
			t.Errorf("%s differs from Redis without a stated reason", s.Path)
		}
		for _, st := range s.Steps() {
			if st.Reply == "" {
				t.Errorf("%s:%d: no reply (record it with -rewrite)", s.Path, st.Line)
			}
			for _, args := range st.Commands() {
				used[strings.ToUpper(args[0])] = true
				if len(args) > 1 {
					used[strings.ToUpper(args[0]+" "+args[1])] = true
				}
			}
		}
	}
	for _, c := range fsm.New().Specs() {
		if !used[c.Name] {
			t.Errorf("no script uses %s", c.Name)
		}
		for _, sub := range c.Subcommands {
			if !used[c.Name+" "+sub.Name] {
				t.Errorf("no script uses %s %s", c.Name, sub.Name)
			}
		}
	}
}
