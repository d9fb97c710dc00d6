//go:build integration

package monitoring

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestEveryFindingHasARunbookEntry(t *testing.T) {
	t.Parallel()
	binary := proc.Build(t)
	for _, code := range diagnosis.Codes {
		wantHelp(t, binary, string(code), "### "+string(code))
	}
}

func TestAlertsLinkToTheRunbook(t *testing.T) {
	t.Parallel()
	binary, runbook := proc.Build(t), readFile(t, "../../cmd/docs/troubleshooting.md")
	for _, a := range readAlerts(t) {
		if severity := a.Labels["severity"]; a.Annotations["summary"] == "" || severity != "warning" && severity != "critical" {
			t.Errorf("%s lacks a summary or a severity", a.Alert)
		}
		entry, ok := strings.CutPrefix(a.Annotations["runbook_url"], runbookURL)
		if !ok || !strings.Contains(runbook, "\n### "+entry+"\n") {
			t.Errorf("%s links to %q, which is not in the runbook", a.Alert, entry)
		}
		if got := a.Annotations["description"]; !strings.Contains(got, "raftkv help "+entry+".") {
			t.Errorf("%s: %q does not name the entry %s", a.Alert, got, entry)
		}
		if !slices.Contains(diagnosis.Codes, diagnosis.Code(entry)) {
			wantHelp(t, binary, entry, "### "+entry)
		}
		wantHelp(t, binary, a.Alert, "### "+entry)
	}
}
