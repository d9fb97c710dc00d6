//go:build linux

package bench

import (
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
)

// A request for a missing member would get a valid reply, and measure the wrong work.
func TestCollectionRequestsNameExistingMembers(t *testing.T) {
	const key = 7
	shapes, _, err := new(CollectionsScale).selected()
	if err != nil {
		t.Fatal(err)
	}
	noise := load.NewNoise()
	for _, c := range shapes {
		c.noise = noise
		created := c.create(key)
		for _, writes := range []bool{false, true} {
			request, member := c.request(key, writes), 2
			if c.sorted && writes {
				member = 3
			}
			if string(request[1]) != created[1] || !slices.Contains(created[2:], string(request[member])) {
				t.Errorf("%s: %q names a member that was not created", c, request)
			}
		}
	}
}

func TestUnknownShapesAndLoadsAreRejected(t *testing.T) {
	for _, scale := range []CollectionsScale{
		{Shapes: []string{"list-10k"}}, {Shapes: []string{"hash-10"}}, {Shapes: []string{"hash-0k"}}, {Loads: []string{"scan"}},
	} {
		if err := (&Options{Scale: Scale{Collections: scale}}).check(); err == nil {
			t.Errorf("%+v: got no error", scale)
		}
	}
}
