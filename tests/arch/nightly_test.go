package arch

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// A part that the workflow does not list would never run.
func TestWorkflowRunsEveryNightlyPart(t *testing.T) {
	script, err := os.ReadFile("../tools/nightly.sh")
	if err != nil {
		t.Fatal(err)
	}
	workflow, err := os.ReadFile("../../.github/workflows/ci.yml")
	if err != nil {
		t.Fatal(err)
	}
	parts := regexp.MustCompile(`(?m)^parts="(.+)"$`).FindSubmatch(script)
	if parts == nil {
		t.Fatal("nightly.sh has no list of parts")
	}
	if want := `["` + strings.ReplaceAll(string(parts[1]), " ", `", "`) + `"]`; !strings.Contains(string(workflow), want) {
		t.Errorf("the matrix in ci.yml lacks %s", want)
	}
}
