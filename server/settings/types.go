package settings

import (
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Type is the set of values that a setting accepts. Syntax and errors follow Redis.
type Type struct {
	Kind     Kind
	Min, Max int64    // for Int, Seconds and Size; for Fraction, as Encode returns them
	Choices  []string // for Enum and Bool
	// parse, if set, replaces the parser of Kind.
	parse func(value string) (canonical string, err error)
}

// Kind is the syntax of a value. Flags and files accept more spellings of each kind than CONFIG SET.
type Kind int

// The kinds of values.
const (
	Text     Kind = iota + 1
	Path          // text that names a file
	Words         // text that may span several arguments or directives
	Int           // a whole number
	Seconds       // a whole number of seconds
	Size          // a number of bytes, with an optional unit
	Bool          // yes or no
	Enum          // one of Choices
	Fraction      // a number between 0 and 1, which is lowered to Max; if Min is 0, any number from 0 on
)

var (
	text    = Type{Kind: Text}
	path    = Type{Kind: Path}
	port    = number(0, math.MaxUint16)
	seconds = Type{Kind: Seconds, Max: math.MaxInt32}
	yesNo   = Type{Kind: Bool, Choices: []string{"yes", "no"}}
)

func number(lo, hi int64) Type { return Type{Kind: Int, Min: lo, Max: hi} }

func size(lo int64) Type { return Type{Kind: Size, Min: lo, Max: math.MaxInt64} }

func oneOf(words ...string) Type { return Type{Kind: Enum, Choices: words} }

func custom(parse func(string) (string, error)) Type { return Type{Kind: Text, parse: parse} }

// or returns an enumeration that also accepts the choices of later servers. Errors do not list them.
func (t Type) or(later ...string) Type {
	extended := t
	extended.parse = func(value string) (string, error) {
		if canonical, err := oneOf(later...).Parse(value); err == nil {
			return canonical, nil
		}
		return t.Parse(value)
	}
	return extended
}

// cappedAt returns a numeric type that accepts the same values, but lowers them to at most limit.
func (t Type) cappedAt(limit int64) Type {
	capped := t
	capped.parse = func(value string) (string, error) {
		canonical, err := t.Parse(value)
		return t.Decode(min(t.Encode(canonical), limit)), err
	}
	return capped
}

// Parse validates a value and returns it in canonical form.
func (t Type) Parse(value string) (canonical string, err error) {
	if t.parse != nil {
		return t.parse(value)
	}
	switch t.Kind {
	case Int, Seconds:
		n, err := parseNumber(value, t.Min, t.Max)
		return strconv.FormatInt(n, 10), err
	case Size:
		n, err := ParseSize(value, t.Min, t.Max)
		return strconv.FormatInt(n, 10), err
	case Fraction:
		f, err := strconv.ParseFloat(value, 64)
		if err != nil || !(0 < f && f < 1) {
			return "", Error("argument must be a number in the range (0.000000, 1.000000)")
		}
		return t.Decode(min(system.FractionBits(f), t.Max)), nil
	case Bool, Enum:
		if i := slices.IndexFunc(t.Choices, func(w string) bool { return strings.EqualFold(w, value) }); i >= 0 {
			return t.Choices[i], nil
		}
		if t.Kind == Bool {
			return "", Error("argument must be 'yes' or 'no'")
		}
		return "", Error("argument(s) must be one of the following: " + strings.Join(t.Choices, ", "))
	}
	return value, nil
}

// ParseFileMode parses octal permissions.
func ParseFileMode(value string) (fs.FileMode, error) {
	mode, err := strconv.ParseUint(value, 8, 9)
	if err != nil {
		return 0, fmt.Errorf("must be an octal number from 0 to 777, not %q", value)
	}
	return fs.FileMode(mode), nil
}

func fileMode(value string) (string, error) {
	mode, err := ParseFileMode(value)
	return strconv.FormatUint(uint64(mode), 8), err
}

// hertz parses hz, which Redis clamps.
func hertz(value string) (string, error) {
	n, err := parseNumber(value, 0, math.MaxInt32)
	return strconv.FormatInt(min(max(n, 1), 500), 10), err
}

// sizeOrPercent parses a byte count or a percentage.
func sizeOrPercent(value string) (string, error) {
	if share, ok := strings.CutSuffix(value, "%"); ok && share != "" {
		if n, ok := decimal.ParseInt([]byte(share)); ok && n > 100 {
			return "", fmt.Errorf("percentage argument must be less or equal to 100")
		} else if ok && n == 0 {
			return "0", nil
		} else if ok && n > 0 {
			return value, nil
		}
	}
	canonical, err := size(0).Parse(value)
	if err != nil {
		err = fmt.Errorf("argument must be a memory or percent value")
	}
	return canonical, err
}

// integer parses a number as C's strtoll does: a plus sign and leading zeros are allowed, and the
// empty string is 0.
func integer(word string) (int64, bool) {
	if word == "" {
		return 0, true
	}
	n, err := strconv.ParseInt(word, 10, 64)
	return n, err == nil
}

// savePoints parses pairs of seconds and changes. See redis/src/config.c:setConfigSaveOption.
func savePoints(value string) (string, error) {
	if value == "" {
		return "", nil
	}
	words := strings.Split(value, " ")
	for i, word := range words {
		n, ok := integer(word)
		if !ok || len(words)%2 != 0 || n < int64(1-i%2) {
			return "", Error("Invalid save parameters")
		}
		words[i] = strconv.FormatInt(n, 10)
	}
	return strings.Join(words, " "), nil
}

// percentiles parses a list of numbers from 0 to 100 and returns it in canonical form.
func percentiles(value string) (string, error) {
	if value == "" {
		return "", nil
	}
	words := strings.Split(value, " ")
	for i, word := range words {
		p, err := strconv.ParseFloat(word, 64)
		switch {
		case err != nil:
			return "", Error("Invalid latency-tracking-info-percentiles parameters")
		case !(p >= 0 && p <= 100):
			return "", Error("latency-tracking-info-percentiles parameters should sit between [0.0,100.0]")
		}
		words[i] = strings.TrimRight(strings.TrimRight(strconv.FormatFloat(p, 'f', 6, 64), "0"), ".")
		if words[i] == "" {
			words[i] = "0"
		}
	}
	return strings.Join(words, " "), nil
}

// oomScores parses oom-score-adj-values.
func oomScores(value string) (string, error) {
	words := strings.Split(value, " ")
	if len(words) != 3 {
		return "", Error("wrong number of arguments")
	}
	for i, word := range words {
		n, ok := integer(word)
		if !ok || n < -2000 || n > 2000 {
			return "", Error("Invalid oom-score-adj-values, elements must be between -2000 and 2000.")
		}
		words[i] = strconv.FormatInt(n, 10)
	}
	return strings.Join(words, " "), nil
}

// shutdownWords are the flags of shutdown-on-sigint and shutdown-on-sigterm. Valkey adds valkeyShutdownWords.
var (
	shutdownWords       = []string{"default", "save", "nosave", "now", "force"}
	valkeyShutdownWords = []string{"safe", "failover"}
)

func shutdownFlags(value string) (string, error) {
	given := map[string]bool{}
	for _, word := range strings.Split(value, " ") {
		known, err := oneOf(shutdownWords...).or(valkeyShutdownWords...).Parse(word)
		if err != nil {
			return "", err
		}
		given[known] = true
	}
	if given["save"] && given["nosave"] {
		return "", Error("shutdown options SAVE and NOSAVE can't be used simultaneously")
	}
	canonical := slices.DeleteFunc(slices.Concat(shutdownWords[1:], valkeyShutdownWords), func(word string) bool { return !given[word] })
	if len(canonical) == 0 {
		return "default", nil
	}
	return strings.Join(canonical, " "), nil
}
