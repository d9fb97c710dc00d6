package pipeline

import (
	"fmt"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/resp/spec"
)

func TestUndeclaredReadsAreBounded(t *testing.T) {
	decl := &spec.Command{Keys: []spec.KeySpec{{Index: 1, Last: -1, Step: 1}}}
	args := [][]byte{[]byte("script"), []byte("declared")}
	r := newUndeclaredReads(decl, args)
	for _, key := range []string{"declared", "other", "other"} {
		r.add([]byte(key))
	}
	if want := []string{"other"}; !slices.Equal(r.keys, want) {
		t.Errorf("got the undeclared keys %q, want %q", r.keys, want)
	}

	for i := range 100_000 {
		args = append(args, fmt.Append(nil, "key", i))
	}
	if r = newUndeclaredReads(decl, args); len(r.known) > 1000 || r.bytes <= maxReportedBytes {
		t.Errorf("got %d keys in %d bytes, want at most 1000 keys and an exceeded limit", len(r.known), r.bytes)
	}
}
