//go:build integration

package scripts

import (
	"bytes"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/peer"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestSameAsRedis is a short, fixed-seed run of make compat.
func TestSameAsRedis(t *testing.T) {
	var out bytes.Buffer
	o := Options{Redis: realredis.Followed.Run(t), Scripts: tier.Size(500, 2000), Seed: 1, MaxDiffs: 3, Out: &out}
	r, err := Run(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Log(r.Summary())
	if r.Differing > 0 {
		t.Error(out.String())
	}
	if r.Failed > r.Scripts/3 {
		t.Errorf("%d of %d scripts ended with an error", r.Failed, r.Scripts)
	}
}

// wrong is a server with an injected bug: floor rounds up.
type wrong struct{ server }

func (w wrong) Do(args [][]byte) ([]byte, error) {
	args = append([][]byte(nil), args...)
	if string(args[0]) == "EVAL" {
		args[1] = bytes.ReplaceAll(args[1], []byte("math.floor"), []byte("math.ceil"))
	}
	return w.server.Do(args)
}

// An injected bug must be detected and reduced to a short script.
func TestFindsDifferences(t *testing.T) {
	var out bytes.Buffer
	m, err := peer.NewMachine()
	if err != nil {
		t.Fatal(err)
	}
	r, err := run(Options{Redis: realredis.Followed.Run(t), Scripts: 3000, Seed: 2, MaxDiffs: 1, Out: &out}, wrong{&machine{m, 2}}, m.Specs())
	if err != nil {
		t.Fatal(err)
	}
	if lines := strings.Count(out.String(), `\n`); r.Differing != 1 || !strings.Contains(out.String(), "math.floor") || lines > 60 {
		t.Errorf("%d lines:\n%s", lines, &out)
	}
}
