package config

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/types/timeseries/aggregate"
)

// Policy is a value of Compaction: the rules of a series that a sample creates.
type Policy []Rule

// Rule describes a compaction rule and its destination. Times are in milliseconds.
type Rule struct {
	Kind                       aggregate.Kind
	Duration, Retention, Align int64
}

// maxRules bounds the keys that one sample creates.
const maxRules = 64

// The errors of ParsePolicy.
var (
	ErrManyRules = errors.New("a compaction policy is limited to 64 rules")
	errSyntax    = errors.New("invalid compaction policy")
)

// ParsePolicy parses rules of the form aggregator:duration:retention[:alignment], with semicolons between them.
func ParsePolicy(text string) (p Policy, err error) {
	for rule := range strings.FieldsFuncSeq(text, func(c rune) bool { return c == ';' }) {
		r, ok := parseRule(strings.FieldsFunc(rule, func(c rune) bool { return c == ':' }))
		switch {
		case !ok:
			return nil, errSyntax
		case len(p) == maxRules:
			return nil, ErrManyRules
		}
		p = append(p, r)
	}
	return p, nil
}

func parseRule(fields []string) (r Rule, ok bool) {
	if len(fields) != 3 && len(fields) != 4 {
		return r, false
	}
	r.Kind, ok = aggregate.ParseKind([]byte(fields[0]))
	times := [...]*int64{&r.Duration, &r.Retention, &r.Align}
	for i := 1; i < len(fields) && ok; i++ {
		*times[i-1], ok = parseTime(fields[i])
	}
	return r, ok && r.Duration > 0
}

// units is sorted by descending length.
var units = [...]struct {
	suffix string
	length int64
}{{"d", 24 * 3600_000}, {"h", 3600_000}, {"M", 60_000}, {"s", 1000}, {"m", 1}}

// parseTime parses a number with a unit, which 0 does not need.
func parseTime(text string) (int64, bool) {
	for _, u := range units {
		if digits, ok := strings.CutSuffix(text, u.suffix); ok {
			n, err := strconv.ParseUint(digits, 10, 63)
			return int64(n) * u.length, err == nil && int64(n) <= math.MaxInt64/u.length
		}
	}
	return 0, strings.Trim(text, "0") == ""
}

func formatTime(n int64) string {
	i := 0
	for n%units[i].length != 0 {
		i++
	}
	return strconv.FormatInt(n/units[i].length, 10) + units[i].suffix
}

// String returns the canonical form.
func (p Policy) String() string {
	rules := make([]string, len(p))
	for i, r := range p {
		if rules[i] = r.Kind.String() + ":" + formatTime(r.Duration) + ":" + formatTime(r.Retention); r.Align != 0 {
			rules[i] += ":" + formatTime(r.Align)
		}
	}
	return strings.Join(rules, ";")
}
