package config

import (
	"math/big"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/raftkv/raftkv/server/settings"
)

// lenientMappers returns kong mappers that accept surrounding whitespace, any letter case, true for
// yes, large numbers as Helm prints them (1e+09), and durations in days.
func lenientMappers() []kong.Option {
	next := kong.NewRegistry().RegisterDefaults()
	kind := func(sample any, normalize func(*kong.Value, string) string) kong.Option {
		typ := reflect.TypeOf(sample)
		return kong.KindMapper(typ.Kind(), normalizing(next.ForType(typ), normalize))
	}
	return []kong.Option{
		kind("", normalizeString), kind(0, normalizeInt), kind(int64(0), normalizeInt),
		kong.TypeMapper(reflect.TypeFor[time.Duration](), normalizing(next.ForType(reflect.TypeFor[time.Duration]()), normalizeDuration)),
		// Secrets are taken verbatim; trimSecrets only strips a trailing newline.
		kong.TypeMapper(reflect.TypeFor[Secret](), next.ForType(reflect.TypeOf(""))),
	}
}

// normalizing returns a mapper that applies normalize to a value before decoding it with next.
func normalizing(next kong.Mapper, normalize func(*kong.Value, string) string) kong.Mapper {
	return kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
		t := ctx.Scan.Peek()
		if text, ok := t.Value.(string); ok && t.IsValue() {
			ctx.Scan.Pop()
			ctx.Scan.PushTyped(normalize(ctx.Value, text), t.Type)
		}
		return next.Decode(ctx, target)
	})
}

// synonyms maps YAML and Redis spellings to our enum values.
var synonyms = map[string]string{
	"true": "yes", "on": "yes", "1": "yes", "false": "no", "off": "no", "0": "no",
	"notice": "info", "warning": "warn",
}

// normalizeString trims text and, if v is an enum, returns the canonical spelling of the matching
// value.
func normalizeString(v *kong.Value, text string) string {
	text = strings.TrimSpace(text)
	if v.Enum == "" {
		return text
	}
	values := v.EnumSlice()
	for _, candidate := range []string{text, synonyms[strings.ToLower(text)]} {
		if i := slices.IndexFunc(values, func(w string) bool { return strings.EqualFold(w, candidate) }); i >= 0 {
			return values[i]
		}
	}
	return text
}

// normalizeInt also converts a duration for the settings that Redis measures in seconds.
func normalizeInt(v *kong.Value, text string) string {
	if kindOf(v.Name) == settings.Seconds {
		if d, err := time.ParseDuration(normalizeDuration(v, text)); err == nil && d%time.Second == 0 {
			return strconv.FormatInt(int64(d/time.Second), 10)
		}
	}
	return canonicalInt(text)
}

var daysPattern = regexp.MustCompile(`^([0-9]{1,5}(?:\.[0-9]{1,5})?)d([0-9].*)?$`)

// normalizeDuration rewrites leading days, which package time lacks, as hours.
func normalizeDuration(_ *kong.Value, text string) string {
	text = strings.TrimSpace(text)
	m := daysPattern.FindStringSubmatch(text)
	if m == nil {
		return text
	}
	hours, _ := time.ParseDuration(m[1] + "h") // the pattern admits only valid numbers
	inHours := (24 * hours).String() + m[2]
	if _, err := time.ParseDuration(inHours); err != nil {
		return text
	}
	return inHours
}

var (
	floatPattern = regexp.MustCompile(`^[0-9]+(\.[0-9]+)?([eE]\+?[0-9]{1,2})?$`)
	// padded matches numbers with leading zeros, which are read as decimal rather than octal.
	padded = regexp.MustCompile(`^0+([0-9]+)$`)
)

// canonicalInt rewrites a zero-padded or floating-point integer in plain decimal. Any other text is
// only trimmed.
func canonicalInt(text string) string {
	text = strings.TrimSpace(text)
	if m := padded.FindStringSubmatch(text); m != nil {
		return m[1]
	}
	if n, ok := new(big.Rat).SetString(text); ok && floatPattern.MatchString(text) && n.IsInt() {
		return n.Num().String()
	}
	return text
}

var quoted = regexp.MustCompile(`^(".*"|'.*')$`)

// trimSecrets strips trailing newlines from secrets and records a warning. Such a newline comes
// from the file or command that supplied the secret; no client would send it.
func (c *Config) trimSecrets() error {
	for _, s := range []struct {
		name  string
		value *Secret
	}{{"requirepass", &c.RequirePass}, {"join-password", &c.JoinPassword}, {"join-token", &c.JoinToken}} {
		switch trimmed := Secret(strings.TrimRight(string(*s.value), "\r\n")); {
		case trimmed == *s.value:
		case trimmed == "":
			return Usagef("--%s: the value contains only a line break: provide the secret, or remove the setting", s.name)
		default:
			*s.value = trimmed
			c.Warnings = append(c.Warnings, s.name+" ended with a line break, which was removed; write it without one (printf %s, not echo)")
		}
		if quoted.MatchString(string(*s.value)) { // docker --env-file does not strip quotes
			c.Warnings = append(c.Warnings, s.name+" begins and ends with a quotation mark; the quotes are treated as part of the value, so remove them if that is not intended")
		}
	}
	return nil
}
