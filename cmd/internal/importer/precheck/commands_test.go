package precheck

import (
	"strings"
	"testing"
)

// A command is reported as behaving differently exactly if its declaration says so.
func TestDifferencesComeFromDeclarations(t *testing.T) {
	differing := 0
	for name, c := range declared() {
		s := &checker{used: map[string]int64{name: 1}}
		s.reportCommands()
		got := strings.Join(s.findings[note], "\n")
		switch shown := strings.ToUpper(strings.ReplaceAll(name, "|", " ")); {
		case c.Differs && !c.Unavailable:
			differing++
			if !strings.Contains(got, ": "+shown+".") {
				t.Errorf("%s is declared as different, but the report has %q", name, got)
			}
		case got != "":
			t.Errorf("%s is not declared as different, but the report has %q", name, got)
		}
	}
	if differing == 0 {
		t.Error("no command is declared as different")
	}
}
