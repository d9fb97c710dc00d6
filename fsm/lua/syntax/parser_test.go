package syntax

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func message(source string) string {
	if _, err := Parse("@user_script", []byte(source)); err != nil {
		return err.Error()
	}
	return "fine"
}

// TestErrors compares with the SCRIPT LOAD errors of Redis 7.2 in testdata/errors.txt.
func TestErrors(t *testing.T) {
	file, err := os.ReadFile("testdata/errors.txt")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(file)), "\n")
	for i := 0; i+1 < len(lines); i += 2 {
		source, err := strconv.Unquote(lines[i])
		if err != nil {
			t.Fatalf("line %d: %v", i+1, err)
		}
		want := strings.TrimSpace(lines[i+1])
		if want != "fine" {
			if want, err = strconv.Unquote(want); err != nil {
				t.Fatalf("line %d: %v", i+2, err)
			}
		}
		if got := message(source); got != want {
			t.Errorf("%q:\n got %s\nwant %s", source, got, want)
		}
	}
}

// sequence formats each number from 0 to n-1.
func sequence(n int, form, separator string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf(form, i)
	}
	return strings.Join(parts, separator)
}

// TestLimits checks each syntax limit at and just above Redis's value.
func TestLimits(t *testing.T) {
	const levels = "chunk has too many syntax levels"
	tests := []struct {
		name   string
		most   int
		source func(n int) string
		want   string
	}{
		{"blocks", 199, func(n int) string { return strings.Repeat("do ", n) + strings.Repeat("end ", n) }, levels},
		{"parentheses", 198, func(n int) string { return "x = " + strings.Repeat("(", n) + "1" + strings.Repeat(")", n) }, levels},
		{"operators", 198, func(n int) string { return "x = " + strings.Repeat("a ^ ", n) + "1" }, levels},
		{"locals", 200, func(n int) string { return sequence(n, "local a%d ", "") },
			"main function has more than 200 local variables"},
		{"parameters", 199, func(n int) string { return "function f(" + sequence(n, "a%d", ",") + ", ...) end" },
			"function at line 1 has more than 200 local variables"},
		{"locals one after the other", 32767, func(n int) string { return strings.Repeat("do local a end ", n) }, "too many local variables"},
		{"targets", 200, func(n int) string { return sequence(n, "a%d", ",") + " = 1" },
			"main function has more than 199 variables in assignment"},
		{"upvalues", 60, func(n int) string {
			return sequence(n, "local a%d ", "") + "function f() return function() return " + sequence(n, "a%d", "+") + " end end"
		}, "function at line 1 has more than 60 upvalues"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := message(tt.source(tt.most)); got != "fine" {
				t.Errorf("%d: %s", tt.most, got)
			}
			if got := strings.TrimPrefix(message(tt.source(tt.most+1)), "user_script:1: "); got != tt.want {
				t.Errorf("%d:\n got %s\nwant %s", tt.most+1, got, tt.want)
			}
		})
	}
}

// TestFold checks that constants are folded exactly where Lua folds them.
func TestFold(t *testing.T) {
	for source, want := range map[string]any{
		"-(5)": -5.0, "2 ^ 3 ^ 2": 512.0, "(1 - 1) * -1": math.Copysign(0, -1), "-7 % 3": 2.0, "7 % -3": -2.0, "1 / 4 + .25": 0.5,
		"1 / 0": nil, "1 % 0": nil, "1e300 * 1e300 - 1e300 * 1e300": nil, "1 + '1'": nil, "1 .. 2": nil, "1 < 2": nil, "#'a'": nil,
	} {
		chunk, err := Parse("=x", []byte("return "+source))
		if err != nil {
			t.Fatal(err)
		}
		var got any
		if c, ok := chunk.Body[0].(*Return).Values[0].(*Constant); ok {
			got = c.Value
		}
		if got != want || got != nil && math.Signbit(got.(float64)) != math.Signbit(want.(float64)) {
			t.Errorf("%s: got %v, want %v", source, got, want)
		}
	}
}

// TestLines checks that each node has the line that Lua reports in errors.
func TestLines(t *testing.T) {
	chunk, err := Parse("=x", []byte("local a =\nb.c\n+\nd.e\n[f]"))
	if err != nil {
		t.Fatal(err)
	}
	sum := chunk.Body[0].(*Local).Values[0].(*Binary)
	left, right := sum.Left.(*Index), sum.Right.(*Index)
	got := []int{left.Object.(*Name).Line, left.Line, right.Object.(*Index).Object.(*Name).Line, right.Object.(*Index).Line, right.Line, sum.Line}
	if want := []int{2, 3, 4, 4, 5, 5}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// FuzzParse checks that any source yields a tree or an error with the chunk name.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		"local a <b", "for i = 1, 2, 3 do x[i].y:z{1, a = 2, [3] = 4; ...} end", "repeat local x until x", "return function(...) return arg end",
		"if a then elseif b then else end while 1 do break end", "x = [==[ ]==] .. '\\65\\\n' --[[ ]] -- ", "x = -0x1p4 ^ 2 % 1e5 / .5 ~= #a and not b",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, source []byte) {
		chunk, err := Parse("@s", source)
		if (chunk == nil) == (err == nil) {
			t.Fatalf("%v, %v", chunk, err)
		}
		if err != nil && !strings.HasPrefix(err.Error(), "s:") && err.Error() != "too many local variables" {
			t.Error(err)
		}
	})
}
