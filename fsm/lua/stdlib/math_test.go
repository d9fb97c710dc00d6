package stdlib

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/lua"
)

// TestMath runs these calls in order and expects the results of Redis 7.2.
func TestMath(t *testing.T) {
	tests := []struct{ call, want string }{
		{"abs -3", "3"},
		{"abs -0", "0"},
		{"tanh -0", "-0"},
		{"sqrt -1", "-nan"},
		{"log -1", "nan"},
		{"acos 2", "nan"},
		{"sin inf", "-nan"},
		{"pow -8 0.5", "-nan"},
		{"floor nan", "nan"},
		{"ceil -0.5", "-0"},
		{"ceil 1.2", "2"},
		{"floor -1.2", "-2"},
		{"floor 1e300", "1e+300"},
		{"deg 1", "57.295779513082"},
		{"rad 180", "3.1415926535898"},
		{"sqrt 2", "1.4142135623731"},
		{"sqrt 16", "4"},
		{"exp 1", "2.718281828459"},
		{"exp 710", "inf"},
		{"log 0", "-inf"},
		{"log 10", "2.302585092994"},
		{"log10 1000", "3"},
		{"pow 2 0.5", "1.4142135623731"},
		{"pow -8 3", "-512"},
		{"sin 1", "0.8414709848079"},
		{"cos 1", "0.54030230586814"},
		{"tan 1", "1.5574077246549"},
		{"asin 1", "1.5707963267949"},
		{"acos 0", "1.5707963267949"},
		{"atan 1", "0.78539816339745"},
		{"atan2 0 -1", "3.1415926535898"},
		{"atan2 -1 0", "-1.5707963267949"},
		{"sinh 1", "1.1752011936438"},
		{"cosh 1", "1.5430806348152"},
		{"tanh 1", "0.76159415595576"},
		{"fmod -6 4", "-2"},
		{"fmod 6 -4", "2"},
		{"fmod 5.5 2", "1.5"},
		{"mod 7 4", "3"},
		{"fmod 1e300 3", "0"},
		{"fmod inf 2", "-nan"},
		{"fmod 2 inf", "2"},
		{"fmod 1 0", "-nan"},
		{"modf -3.7", "-3 -0.7"},
		{"modf -5", "-5 -0"},
		{"modf inf", "inf 0"},
		{"modf -inf", "-inf -0"},
		{"modf 0.25", "0 0.25"},
		{"frexp 0", "0 0"},
		{"frexp 8", "0.5 4"},
		{"frexp -0.3", "-0.6 -1"},
		{"frexp inf", "inf 0"},
		{"ldexp 1 3.9", "8"},
		{"ldexp 3 -2", "0.75"},
		{"ldexp 1 4294967297", "2"},
		{"ldexp 1 2000", "inf"},
		{"max 1", "1"},
		{"max 1 3 2", "3"},
		{"max 3 2 nan", "3"},
		{"max 2 nan 3", "3"},
		{"min 1 -3 2", "-3"},
		{"min 0x10 2", "2"},
		{"randomseed 0", ""},
		{"random", "0.17082803611217"},
		{"random", "0.74990198051087"},
		{"random 10", "1"},
		{"random 10.9", "9"},
		{"random 5 7", "6"},
		{"random -5 5", "3"},
		{"random 2147483647", "1486475626"},
		{"random -2147483648 2147483647", "-2147483648"},
		{"random 0 2147483647", "-1876694715"},
		{"random 0", "bad argument #1 to 'random' (interval is empty)"},
		{"random 2147483648", "bad argument #1 to 'random' (interval is empty)"},
		{"random 3 2", "bad argument #2 to 'random' (interval is empty)"},
		{"random 1 2 3", "wrong number of arguments"},
		{"random x", "bad argument #1 to 'random' (number expected, got string)"},
		{"random {}", "bad argument #1 to 'random' (number expected, got table)"},
		{"random 1 x", "bad argument #2 to 'random' (number expected, got string)"},
		{"random nan", "bad argument #1 to 'random' (interval is empty)"},
		{"randomseed 42", ""},
		{"random", "0.74452500033403"},
		{"random 100", "35"},
		{"randomseed -19000000000", ""},
		{"random", "0.52464657208167"},
		{"randomseed 1e300", ""},
		{"random", "0.17082803611217"},
		{"randomseed", "bad argument #1 to 'randomseed' (number expected, got no value)"},
		{"randomseed x", "bad argument #1 to 'randomseed' (number expected, got string)"},
		{"random 1e3", "750"},
		{"abs", "bad argument #1 to 'abs' (number expected, got no value)"},
		{"abs x", "bad argument #1 to 'abs' (number expected, got string)"},
		{"abs {}", "bad argument #1 to 'abs' (number expected, got table)"},
		{"pow 2", "bad argument #2 to 'pow' (number expected, got no value)"},
		{"ldexp 1", "bad argument #2 to 'ldexp' (number expected, got no value)"},
		{"fmod 1 {}", "bad argument #2 to 'fmod' (number expected, got table)"},
		{"max", "bad argument #1 to 'max' (number expected, got no value)"},
		{"max 1 {}", "bad argument #2 to 'max' (number expected, got table)"},
		{"atan2 1", "bad argument #2 to 'atan2' (number expected, got no value)"},
	}
	m := newMeter()
	library := Math(m)
	for _, tt := range tests {
		words := strings.Fields(tt.call)
		var args []lua.Value
		for _, w := range words[1:] {
			arg := lua.StringOf(w)
			if n, ok := arg.ToNumber(); ok {
				arg = lua.NumberOf(n)
			} else if w == "{}" {
				arg = lua.TableOf(lua.NewTable(m, 0, 0))
			}
			args = append(args, arg)
		}
		results, err := lua.Invoke(m, library.GetString(words[0]).Function(), args...)
		var texts []string
		for _, r := range results {
			s, _ := r.ToString()
			texts = append(texts, s)
		}
		got := strings.Join(texts, " ")
		if err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.call, got, tt.want)
		}
	}
}

// TestMathOrder checks that pairs lists the library in Redis's order.
func TestMathOrder(t *testing.T) {
	const want = "log max acos huge ldexp pi cos tanh pow deg tan cosh sinh random randomseed frexp ceil floor rad abs sqrt modf asin min mod fmod log10 atan2 exp sin atan"
	library := Math(newMeter())
	var names []string
	for key, _, _ := library.Next(lua.Value{}); !key.IsNil(); key, _, _ = library.Next(key) {
		name, _ := key.Text()
		names = append(names, name)
	}
	if got := strings.Join(names, " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
