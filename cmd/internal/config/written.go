package config

import (
	"math/big"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// asWritten are the mappers that accept values as people, editors and templates write
// them: with space around them, in any letter case, true for yes, and large numbers as
// Helm prints them (1e+09).
func asWritten() []kong.Option {
	usual := kong.NewRegistry().RegisterDefaults()
	kind := func(sample any, tidy func(*kong.Value, string) string) kong.Option {
		typ := reflect.TypeOf(sample)
		return kong.KindMapper(typ.Kind(), tidied(usual.ForType(typ), tidy))
	}
	return []kong.Option{
		kind("", word), kind(0, number), kind(int64(0), number),
		// A secret is kept exactly as given, until trimSecrets looks at its end.
		kong.TypeMapper(reflect.TypeFor[Secret](), usual.ForType(reflect.TypeOf(""))),
	}
}

// tidied changes a value's text, then decodes it as usual.
func tidied(usual kong.Mapper, tidy func(*kong.Value, string) string) kong.Mapper {
	return kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
		t := ctx.Scan.Peek()
		if text, ok := t.Value.(string); ok && t.IsValue() {
			ctx.Scan.Pop()
			ctx.Scan.PushTyped(tidy(ctx.Value, text), t.Type)
		}
		return usual.Decode(ctx, target)
	})
}

// synonyms are YAML's and Redis's words for some values.
var synonyms = map[string]string{
	"true": "yes", "on": "yes", "1": "yes", "false": "no", "off": "no", "0": "no",
	"notice": "info", "warning": "warn",
}

// word trims the space around a text. If the setting has a fixed list of values, word
// returns the matching one, in the list's letter case.
func word(v *kong.Value, text string) string {
	text = strings.TrimSpace(text)
	if v.Enum == "" {
		return text
	}
	among := v.EnumSlice()
	for _, said := range []string{text, synonyms[strings.ToLower(text)]} {
		if i := slices.IndexFunc(among, func(w string) bool { return strings.EqualFold(w, said) }); i >= 0 {
			return among[i]
		}
	}
	return text
}

func number(_ *kong.Value, text string) string { return wholeNumber(text) }

var (
	// floating matches numbers from templates that print every number as a float.
	floating = regexp.MustCompile(`^[0-9]+(\.[0-9]+)?([eE]\+?[0-9]{1,2})?$`)
	// padded matches numbers with leading zeros. They are not octal: nobody means 83 by 0123.
	padded = regexp.MustCompile(`^0+([0-9]+)$`)
)

// wholeNumber returns a whole number in its usual form. Any other text stays as it is,
// without the space around it.
func wholeNumber(text string) string {
	text = strings.TrimSpace(text)
	if m := padded.FindStringSubmatch(text); m != nil {
		return m[1]
	}
	if n, ok := new(big.Rat).SetString(text); ok && floating.MatchString(text) && n.IsInt() {
		return n.Num().String()
	}
	return text
}

// quoted matches a text in quotation marks.
var quoted = regexp.MustCompile(`^(".*"|'.*')$`)

// trimSecrets removes a line break from the end of a secret, and says so in Warnings. It
// came from the file or command that the secret was read from, and no client would send it.
func (c *Config) trimSecrets() error {
	for _, s := range []struct {
		name  string
		value *Secret
	}{{"requirepass", &c.RequirePass}, {"join-token", &c.JoinToken}} {
		switch trimmed := Secret(strings.TrimRight(string(*s.value), "\r\n")); {
		case trimmed == *s.value:
		case trimmed == "":
			return Usagef("--%s: it contains only a line break: write the secret, or leave the setting out", s.name)
		default:
			*s.value = trimmed
			c.Warnings = append(c.Warnings, s.name+" ended with a line break, which was removed; write it without one (printf %s, not echo)")
		}
		if quoted.MatchString(string(*s.value)) { // as docker --env-file leaves it
			c.Warnings = append(c.Warnings, s.name+" begins and ends with a quotation mark, and both are part of it; remove them if that is not intended")
		}
	}
	return nil
}
