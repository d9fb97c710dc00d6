//go:build integration

package syntax

import (
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/support/cputime"
)

// TestLargeSources checks that no 1 MB source is disproportionately slow to parse.
func TestLargeSources(t *testing.T) {
	const size = 1 << 20
	locals := sequence(190, "local b%d ", "")
	for _, part := range []string{
		"x=1 ", "(", "a.", "[=", "--[=[ ]", "x = [[ ]=] ]] ", "'\\065' ", "1", "- -x", "\n", "f{a,b;c=1}\n", "x = nonexistent ", "--\r\n",
		"function f(...) local a, b = ... return function() return a + b end end ", "do local a end ", "x = a..b ", "\x00", "x={f,f} ",
		"if a then elseif a then end ", "a,a=a,a ",
	} {
		source := strings.Repeat("do "+locals, 1) + strings.Repeat(part, size/len(part))
		took := cputime.Of(func() {
			message(source)
			message(source[len(locals)+3:])
		})
		if took > cputime.Scale(3*time.Second) {
			t.Errorf("%q: %v of CPU time", part, took)
		}
	}
}
