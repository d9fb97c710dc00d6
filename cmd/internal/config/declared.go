package config

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/raftkv/raftkv/server/settings"
)

// settingTag is the struct tag that names a field's declaration in package settings.
const settingTag = "setting"

// completeFlags describes the flags whose fields have a setting tag. For a node, it also adds the
// declared flags that have no field.
func completeFlags(parser *kong.Kong) error {
	model := parser.Model
	for _, f := range model.Flags {
		if !f.Tag.Has(settingTag) {
			continue
		}
		d := settings.Find(f.Tag.Get(settingTag))
		if d == nil || d.Flag == nil {
			return fmt.Errorf("setting %q is not declared with a flag", f.Tag.Get(settingTag))
		}
		describeFlag(f, d)
	}
	if model.Target.Type() != reflect.TypeFor[Config]() {
		return nil
	}
	next := 0 // a new flag follows the flag that is declared before it
	for _, d := range settings.All() {
		if d.Flag == nil {
			continue
		}
		if i := slices.IndexFunc(model.Flags, func(f *kong.Flag) bool { return f.Name == d.FlagName() }); i >= 0 {
			next = i + 1
			continue
		}
		f, err := newFlag(d)
		if err != nil {
			return err
		}
		model.Flags = slices.Insert(model.Flags, next, f)
		next++
	}
	return nil
}

// newFlag returns a flag for d with a variable of its own.
func newFlag(d *settings.Setting) (*kong.Flag, error) {
	var holder any = new(struct{ Value string })
	switch kind := d.FlagType().Kind; {
	case d.Flag.NoDefault: // only a string can be empty
	case kind == settings.Int, kind == settings.Seconds:
		holder = new(struct{ Value int64 })
	case kind == settings.Size:
		holder = new(struct{ Value Bytes })
	}
	parser, err := kong.New(holder, append(lenientMappers(), kong.NoDefaultHelp())...)
	if err != nil {
		return nil, err
	}
	f := parser.Model.Flags[0]
	describeFlag(f, d)
	return f, nil
}

// describeFlag sets what kong otherwise reads from struct tags.
func describeFlag(f *kong.Flag, d *settings.Setting) {
	f.Name, f.Help = d.FlagName(), d.Flag.Help
	f.PlaceHolder, f.Tag.PlaceHolder = d.Flag.Placeholder, d.Flag.Placeholder
	f.Group = &groups[slices.IndexFunc(groups, func(g kong.Group) bool { return g.Key == d.Flag.Group })]
	if d.FlagType().Kind == settings.Path {
		f.Mapper = kong.MapperFunc(decodePlain)
	}
	if !d.Flag.NoDefault {
		f.Default, f.HasDefault = d.Default, d.Default != ""
		f.Enum = strings.Join(d.FlagType().Choices, ",")
	}
}

// kindOf returns the kind of a declared flag, or 0 for any other flag.
func kindOf(flag string) settings.Kind {
	if d := settings.FindFlag(flag); d != nil {
		return d.FlagType().Kind
	}
	return 0
}

// checkDeclared validates the declared flags as far as kong has not, and rewrites their values in
// the syntax of CONFIG SET.
func checkDeclared(flags []*kong.Flag) error {
	for _, f := range flags {
		d := settings.FindFlag(f.Name)
		switch {
		case d == nil:
		case f.Target.CanInt():
			if t, n := d.FlagType(), f.Target.Int(); n < t.Min || n > t.Max {
				return Usagef("--%s must be between %d and %d, not %d", f.Name, t.Min, t.Max, n)
			}
		case f.Target.Kind() == reflect.String && f.Target.Len() > 0:
			if err := checkDeclaredText(f, d.FlagType()); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkDeclaredText(f *kong.Flag, t settings.Type) error {
	text := f.Target.String()
	switch t.Kind {
	case settings.Words:
		text = plainSizes(text)
	case settings.Size:
		var n Bytes
		if err := n.UnmarshalText([]byte(text)); err != nil {
			return Usagef("--%s: %v", f.Name, err)
		}
		text = strconv.FormatInt(int64(n), 10)
	case settings.Enum:
		i := slices.IndexFunc(t.Choices, func(choice string) bool { return strings.EqualFold(choice, text) })
		if i < 0 {
			last := len(t.Choices) - 1
			return Usagef("--%s must be %s or %s, not %q", f.Name, strings.Join(t.Choices[:last], ", "), t.Choices[last], strings.ToLower(text))
		}
		text = t.Choices[i]
	}
	f.Target.SetString(text)
	return nil
}

// declaredValues returns the contents of Config.Values.
func declaredValues(flags []*kong.Flag) map[string]string {
	values := make(map[string]string)
	for _, f := range flags {
		d := settings.FindFlag(f.Name)
		if d == nil || d.Secret {
			continue
		}
		if text := fmt.Sprint(f.Target.Interface()); text != "" || !d.Flag.NoDefault {
			values[d.Name] = text
		}
	}
	return values
}

// noteClusterFlags fills in c.Sources.
func (c *Config) noteClusterFlags(src *resolver) {
	for _, d := range settings.InScope(settings.Cluster) {
		if d.Flag == nil || src.rank(d.FlagName()) == fromDefault {
			continue
		}
		if c.Sources == nil {
			c.Sources = make(map[string]string)
		}
		c.Sources[d.Name] = src.describe(d.FlagName())
	}
}

// NewSettings returns the values with which the node starts, apart from c.Ignored and
// c.Redis.Tunables. Errors match ErrUsage.
func (c *Config) NewSettings() (*settings.Settings, error) {
	s := settings.New()
	for _, d := range settings.All() {
		text, ok := c.Values[d.Name]
		if d.Scope == settings.Translated {
			text, ok = c.Redis.Translated[d.Name]
		}
		if d.Name == "tls-key-file-pass" { // CONFIG GET shows only whether it is set
			text, ok = c.TLSKeyFilePass.String(), true
		}
		if !ok {
			continue
		}
		canonical, err := d.FlagType().Parse(text)
		if err != nil {
			return nil, c.Invalid(d.FlagName(), err)
		}
		s.Set(d, canonical)
	}
	return s, nil
}
