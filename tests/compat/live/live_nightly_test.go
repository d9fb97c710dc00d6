//go:build nightly

package live

import (
	"bytes"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/realredis"
)

// A script must be the same each time on the same Redis.
func TestRecordingsAgree(t *testing.T) {
	var out bytes.Buffer
	r, err := Run(Options{Redis: realredis.Followed.Run(t), Ours: redis{realredis.Followed.Run(t)}, Scripts: 100, Seed: 2, Most: 3, Out: &out})
	if err != nil {
		t.Fatal(err)
	}
	if r.Differing > 0 || r.Waited < r.Scripts || r.Received < r.Scripts {
		t.Errorf("%s%s", &out, r.Summary())
	}
}

// Redis 7.0 serves clients that wait for several keys in another way than 7.2. That must be
// found and shown by a short script.
func TestFindsDifferences(t *testing.T) {
	var out bytes.Buffer
	r, err := Run(Options{Redis: realredis.Followed.Run(t), Ours: redis{realredis.Former.Run(t)}, Scripts: 300, Seed: 3, Most: 1, Out: &out})
	if err != nil {
		t.Fatal(err)
	}
	if commands := strings.Count(out.String(), "> "); r.Differing == 0 || commands > 12 {
		t.Errorf("%d commands:\n%s", commands, &out)
	}
	t.Log(out.String())
}
