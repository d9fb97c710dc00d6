//go:build nightly

package live

import (
	"bytes"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/realredis"
)

// Recording a script twice from the same Redis must give the same result.
func TestRecordingsAgree(t *testing.T) {
	var out bytes.Buffer
	r, err := Run(Options{Redis: realredis.Followed.Run(t), Ours: redis{realredis.Followed.Run(t)}, Scripts: 100, Seed: 2, MaxDiffs: 3, Out: &out})
	if err != nil {
		t.Fatal(err)
	}
	if r.Differing > 0 || r.Waited < r.Scripts || r.Received < r.Scripts {
		t.Errorf("%s%s", &out, r.Summary())
	}
}

// Redis 7.0 and 7.2 serve clients blocked on several keys differently. The test must detect this
// and reduce it to a short script.
func TestFindsDifferences(t *testing.T) {
	var out bytes.Buffer
	r, err := Run(Options{Redis: realredis.Followed.Run(t), Ours: redis{realredis.Former.Run(t)}, Scripts: 300, Seed: 3, MaxDiffs: 1, Out: &out})
	if err != nil {
		t.Fatal(err)
	}
	if commands := strings.Count(out.String(), "> "); r.Differing == 0 || commands > 12 {
		t.Errorf("%d commands:\n%s", commands, &out)
	}
	t.Log(out.String())
}
