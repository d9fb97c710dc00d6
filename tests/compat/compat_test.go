//go:build integration

package compat

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestSameAsRedis is a short, fixed-seed run of make compat.
func TestSameAsRedis(t *testing.T) {
	for _, ref := range References {
		t.Run(ref.Name, func(t *testing.T) { sameAs(t, ref) })
	}
}

func sameAs(t *testing.T, ref *realredis.Reference) {
	o := Options{Against: ref, Commands: tier.Size(4000, 10_000), Seed: 1, MaxDiffs: 3}
	var out bytes.Buffer
	o.Out = &out
	result, err := Run(o)
	realredis.Must(t, err)
	t.Log(result.Summary())
	if len(result.Differing) > 0 {
		t.Errorf("%s%s", out.Bytes(), result.Summary())
	}
}

func TestSeedIsDeterministic(t *testing.T) {
	r, err := newRig(redis72)
	realredis.Must(t, err)
	defer r.close()
	made := func(seed uint64) (text string) {
		if err := r.generator(Options{Seed: seed}); err != nil {
			t.Fatal(err)
		}
		for n := range uint64(5) {
			for _, st := range r.sequence(seed, n).steps {
				text += commandLine(st.args) + "\n"
			}
		}
		return text
	}
	nine := made(9)
	if again := made(9); again != nine || made(10) == nine {
		t.Error("commands are not determined by the seed")
	}
}
