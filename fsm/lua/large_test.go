//go:build integration

package lua_test

import (
	"fmt"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/lua"
)

// TestLargeScripts compiles very long chains of each kind, which must not overflow the Go stack.
func TestLargeScripts(t *testing.T) {
	defer debug.SetMaxStack(debug.SetMaxStack(32 << 20))
	for _, part := range []struct{ begin, repeated, end, want string }{
		{"local a = {} return a", "+a", "", "levels"},
		{"local a = {} return a", "..a", "", "levels"},
		{"local a = {} return a", ".b", "", "levels"},
		{"local a = {} return a", "()", "", "levels"},
		{"local a = {} return a", ":b()", "", "levels"},
		{"local a = {} return a", " and a", "", "levels"},
		{"local a = {} return a", " or a", "", "levels"},
		{"local a = {} return a", " or a and a", "", "levels"},
		{"local a = {} return a", "==a", "", "too complex"},
		{"local a = {} if a", " and a", " then end", "levels"},
		{"local a = {} if not (a", " or a", ") then end", "levels"},
		{"local a = {} ", "a.b=a ", "", "<nil>"},
		{"local a = {} if a then", " elseif a then ", " end", "<nil>"},
		{"return {", "1,", "}", "<nil>"},
		{"return {", "a=1,", "}", "<nil>"},
		{"return {", "[a]=a,", "}", "table index is nil"},
		{"local a = {} a(", "a,", "a)", "too complex"},
		{"local a = {} ", "a=function() return a end ", "", "<nil>"},
		{"", "do local a end ", "", "<nil>"},
		{"while true do ", "break ", "end", "expected near 'break'"},
	} {
		source := part.begin + strings.Repeat(part.repeated, 1<<18/len(part.repeated)) + part.end
		p, err := lua.Compile("@user_script", []byte(source))
		if err == nil {
			s := lua.NewState(lua.Limits{Steps: 1e7, Memory: 64 << 20})
			_, err = s.Run(p)
		}
		if got := fmt.Sprint(err); !strings.HasSuffix(got, part.want) {
			t.Errorf("%s%s: %s, want %s", part.begin, part.repeated, got, part.want)
		}
	}
}
