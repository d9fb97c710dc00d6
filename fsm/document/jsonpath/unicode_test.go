package jsonpath

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/document"
)

func searches(expr, text string) bool {
	w := &walker{meter: &document.WorkMeter{MaxSteps: 10_000_000}}
	return w.search([]byte(expr), []byte(text))
}

// These characters came with Unicode 16, which Go has had since 1.27.
const (
	newEmoji   = "\U0001FAE9"
	newCapital = "\uA7CB" // of the older ɤ
)

func TestExpressionsKnowOnlyUnicode15(t *testing.T) {
	for _, c := range []struct {
		expr, text string
		want       bool
	}{
		{`\p{So}`, "😀", true},
		{`\p{So}`, newEmoji, false},
		{`^\PL$`, newCapital, true},
		{`^[^\p{Latin}]$`, newCapital, true},
		{`(?i)é`, "É", true},
		{`(?i)ɤ`, newCapital, false},
		{`(?i)` + newCapital, "ɤ", false},
		{`(?i)a` + newEmoji, "A" + newEmoji, true},
		{`^[\pL\x{1F300}-\x{1FAFF}]+$`, "a😀" + newEmoji, true},
		{`(?i)[\x{10000}-\x{10FFFF}]`, newCapital, false},
	} {
		if got := searches(c.expr, c.text); got != c.want {
			t.Errorf("%+q on %+q: got %v, want %v", c.expr, c.text, got, c.want)
		}
	}
}

// An expression that uses no Unicode table matches the same texts after the shift.
func TestShiftKeepsMeaning(t *testing.T) {
	characters := []string{"a", "-", "]", "^", "é", "😀", newEmoji, newCapital, "\U000E0100", "\n"}
	parts := append([]string{
		"[", "[", "[^", "]", "]", "-", "-", `\Q`, `\E`, `\\`, `\]`, `\[`, `\d`, `\W`, `\x41`, `\101`, `\t`, "[:alpha:]", ".", "|", "+", "$",
		`\x{1FAE9}`, `\x{a7cb}`, `\x{100}`, `\x{10000}`, `\x{10FFFF}`,
	}, characters...)
	random := rand.New(rand.NewPCG(1, 1))
	draw := func(from []string, most int) string {
		var s strings.Builder
		for range 1 + random.IntN(most) {
			s.WriteString(from[random.IntN(len(from))])
		}
		return s.String()
	}
	for i := range 20_000 {
		expr := draw(parts, 6)
		if i%2 == 0 {
			expr = "[" + expr + "]"
		}
		plain, err := regexp.Compile(expr)
		if err != nil {
			continue
		}
		shifted, err := regexp.Compile(shiftExpression(expr))
		if err != nil {
			t.Fatalf("%+q: %v", expr, err)
		}
		for range 10 {
			text := draw(characters, 2)
			if got, want := shifted.MatchString(strings.Map(shift, text)), plain.MatchString(text); got != want {
				t.Fatalf("%+q on %+q: got %v, want %v", expr, text, got, want)
			}
		}
	}
}
