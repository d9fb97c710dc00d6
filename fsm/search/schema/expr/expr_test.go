package expr

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func show(v Value) string {
	switch v.Kind {
	case Null:
		return "NULL"
	case List:
		var parts []string
		for _, e := range v.List {
			parts = append(parts, show(e))
		}
		return "[" + strings.Join(parts, "|") + "]"
	}
	return v.String()
}

func run(text string) string {
	e, err := Parse(text)
	if err != nil {
		return err.Error()
	}
	known := map[string]Value{"n": NumberValue(7), "s": StringValue("Hello"), "a.b": StringValue("12"), "big": StringValue(strings.Repeat("a", 1<<20))}
	var values []Value
	for _, name := range e.Properties {
		values = append(values, known[name])
	}
	v, err := new(Evaluator).Eval(e, values)
	if err != nil {
		return err.Error()
	}
	return show(v)
}

func TestEval(t *testing.T) {
	for _, tt := range [][2]string{
		{"1 + 2 * 3 - 4 / 8", "6.5"}, {"2 ^ 3 ^ 2", "512"}, {"10 - 3 - 2", "5"}, {"@n % 4 + -1", "2"}, {"1 / 3", "0.333333333333"},
		{"1 / 0", "inf"}, {"-inf", "-inf"}, {"1e20", "1e+20"}, {`@a\.b + 1`, "13"},
		{"@s + 1", "Could not convert value to a number"},
		{`@n > 5 && @s == "Hello"`, "1"}, {"!@n == 7", "0"}, {"!0 && 0 || 0", "0"}, {"'10' < '9'", "1"}, {"'10' < 9", "0"},
		{"@s == 1", "0"}, {"@s < 1", "Error converting string 'Hello' to number"}, {"NULL < 0", "1"}, {"NULL == NULL", "1"},
		{"exists(@gone) && @gone > 1", "0"}, {"EXISTS(@n)", "1"}, {"case(exists(@gone), @gone, 'none')", "none"},
		{"@gone", "Could not find the value for a parameter name, consider using EXISTS if applicable for gone"},
		{"log2(1024) + floor(-1.5) + ceil(0.2) + abs(-3) + sqrt(16)", "16"}, {"log(exp(2))", "2"}, {"sqrt(@s)", "nan"},
		{"upper(@s)", "HELLO"}, {"lower(@s)", "hello"}, {"lower(@n)", "NULL"}, {"strlen(@s)", "5"}, {"startswith(@s, 'He')", "1"},
		{"strlen(@n)", "Invalid type (1) for argument 0 in function 'strlen'. VALIDATE_ARG__STRING(v, 0) was false."},
		{"contains('aaaa', 'aa')", "3"}, {"contains('ab', '')", "3"},
		{"substr(@s, 1, 3)", "ell"}, {"substr(@s, -2, 9)", "lo"}, {"substr(@s, 1, -1)", "ell"}, {"substr(@s, 9, -9)", ""},
		{"substr(@s, -5, 2)", "He"}, {"substr(@s, -6, 2)", ""}, {"substr(@s, -1000, 100)", ""}, {"-1 / 0", "-inf"}, {"0 / 0", "nan"},
		{`format("%s=%s%% %s", @s, @n, NULL)`, "Hello=7% (null)"}, {"format('%s')", "Not enough arguments for format"},
		{"split(' a, b,,c ')", "[a|b|c]"}, {"split('a;-b-', ';', '-')", "[a|b]"}, {`'it\'s'`, "it's"},
		{"to_number('1.5') * 2", "3"}, {"to_number(@s)", "to_number: cannot convert string 'Hello'"}, {"strlen(to_str(@n))", "1"},
		{"geodistance('13.361389,38.115556', 15.087269, 37.502669)", "166274.26"}, {"geodistance(1, 2)", "nan"},
		{"timefmt(1517417144)", "2018-01-31T16:45:44Z"}, {"timefmt(0, '%a %e %b %y %j %I%p %%F')", "Thu  1 Jan 70 001 12AM %F"},
		{"parsetime('2018-01-31T16:45:44Z', '%FT%TZ')", "1517417144"}, {"parsetime('2 feb 70 1pm', '%d %b %y %I%p')", "2811600"},
		{"parsetime('2018-13', '%Y-%m')", "NULL"}, {"month(1517417144)", "1514764800"}, {"hour(3700) + minute(61) + day(86401)", "90060"},
		{"year(-1)", "NULL"},
		{"1 < 2 < 3", "Syntax error at offset 7 near ''"}, {"(1", "Syntax error at offset 2 near ''"}, {"1 2", "Syntax error at offset 2 near '2'"},
		{"'a", "Syntax error at offset 2 near ''"}, {"", "Syntax error at offset 0 near ''"},
		{"x", "Unknown symbol 'x'"}, {"f(1)", "Unknown function name 'f'"}, {"matched_terms()", "Function 'matched_terms' is not supported"},
		{"abs()", "Function 'abs' expects 1 arguments, but got 0"}, {"split()", "Function 'split' expects between 1 and 3 arguments, but got 0"},
		{strings.Repeat("(", 5000), "Expression is limited to 128 levels of nesting"},
		{strings.Repeat("2^", 5000) + "1", "Expression is limited to 128 levels of nesting"},
		{strings.Repeat("1+", 5000) + "1", "5001"},
		{strings.Repeat("1+", MaxLength), "Expression is limited to 65536 bytes"},
		{"contains(@big, substr(@big, 0, 500000))", string(errTooLarge)},
		{"format('" + strings.Repeat("%s", 20) + "'" + strings.Repeat(", @big", 20) + ")", string(errTooLarge)},
	} {
		if got := run(tt[0]); got != tt[1] {
			t.Errorf("%s: got %q, want %q", Clip(tt[0]), Clip(got), tt[1])
		}
	}
}

func TestCalendarMatchesPackageTime(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 20000 {
		unix := rnd.Int64N(4e10) - 1e10
		got, _ := momentOf(NumberValue(float64(unix)))
		u := time.Unix(unix, 0).UTC()
		want := moment{
			unix, int64(u.Year()), int64(u.Month()), int64(u.Day()), int64(u.Hour()), int64(u.Minute()), int64(u.Second()),
			int64(u.Weekday()), int64(u.YearDay()),
		}
		_, week := u.ISOWeek()
		if gotWeek, _ := StringValue(got.directive("V")).Float(); got != want || int(gotWeek) != week {
			t.Fatalf("got %+v in week %v, want %+v in week %d", got, gotWeek, want, week)
		}
	}
}

func FuzzExpression(f *testing.F) {
	for _, seed := range []string{"!(@n > 1) || @s != 'a'", "substr(format('%s', @n ^ 2), -1, 1e99)", "timefmt(parsetime('1 jan', '%d %b'), '%c %V')", "split(@s, 'l')"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		e, err := Parse(text)
		if err != nil {
			return
		}
		values := make([]Value, len(e.Properties))
		for i, name := range e.Properties {
			values[i] = []Value{{}, NumberValue(-3), StringValue(name), ListValue(nil), NullValue()}[name[0]%5]
		}
		if v, err := new(Evaluator).Eval(e, values); err == nil && v.Kind == Missing {
			t.Errorf("%q has no value", text)
		}
	})
}
