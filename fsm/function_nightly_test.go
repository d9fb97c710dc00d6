//go:build nightly

package fsm

import (
	"fmt"
	"strings"
	"testing"
)

// Startup and FUNCTION RESTORE load all libraries at once, so their total is limited. Deleting a
// library frees capacity.
func TestTotalLibraryLimits(t *testing.T) {
	for _, tt := range []struct {
		body string
		fit  int
		want string
	}{
		{"for i = 1, 1000 do redis.register_function('f%d_' .. i, function() end) end", 10, "more than 10,000 functions"},
		{"for i = 1, 1.99e6 do end redis.register_function('f%d', function() end)", 100, "more than 200,000,000 steps"},
	} {
		r := newRig(t)
		load := func(n int) string {
			return r.run("FUNCTION", "LOAD", fmt.Sprintf("#!lua name=l%d\n"+tt.body, n, n))
		}
		for n := range tt.fit {
			if got := load(n); got[0] == '-' {
				t.Fatalf("library %d: %s", n, got)
			}
		}
		if got := load(tt.fit); !strings.Contains(got, tt.want) {
			t.Errorf("got %q, want %q", got, tt.want)
		}
		r.want("FUNCTION DELETE", r.do("FUNCTION DELETE l0"), "+OK")
		if got := load(tt.fit); got[0] == '-' {
			t.Errorf("after FUNCTION DELETE: %s", got)
		}
	}
}
