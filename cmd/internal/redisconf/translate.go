package redisconf

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	series "github.com/raftkv/raftkv/fsm/types/timeseries/config"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/settings"
)

// Kind says how the arguments of a directive become the value of one of RaftKV's settings.
type Kind int

// The kinds of settings.
const (
	Scalar Kind = iota // one argument; the last directive wins
	Path               // like Scalar; a relative path starts at dir
	List               // all arguments of all directives, joined with commas
	Words              // all arguments of all directives, joined with spaces
)

// Config is the result of a list of directives.
type Config struct {
	// Settings holds, by canonical name, RaftKV's own settings, the inert and translated settings, and
	// the directives that describe the listeners and the data directory. Each has a single argument.
	Settings map[string]Directive
	// Tunables holds CONFIG SET parameters that have no flag, by name. Each has a single argument.
	Tunables map[string]Directive
	// Users holds the user directives, which have at least one argument. Renames holds the
	// rename-command directives, which have two.
	Users, Renames []Directive
	// Unused holds the directives that have no effect, by name, other than the inert settings.
	Unused map[string]Directive
	// LoadsSearch is set if a directive loads Redis's search module.
	LoadsSearch bool
}

// UnknownError reports a directive that neither Redis nor RaftKV has.
type UnknownError struct{ Directive }

func (e *UnknownError) Error() string {
	const maxShown = 64
	name := e.Name[:min(len(e.Name), maxShown)]
	if e.File == "" {
		return fmt.Sprintf("unknown flag %q", "--"+name)
	}
	return fmt.Sprintf("%s: unknown directive %q%s", e.Source(), name, invisibleHint(e.Name))
}

// Translate evaluates directives in order. own lists RaftKV's settings, which are valid directives
// too. Errors are single lines that name the directive's position.
func Translate(list []Directive, own map[string]Kind) (*Config, error) {
	c := &Config{Settings: map[string]Directive{}, Tunables: map[string]Directive{}, Unused: map[string]Directive{}}
	for _, d := range list {
		d.Name = canonicalName(d.Name)
		d.Args = d.listArgs()
		var err error
		if kind, ok := own[d.Name]; ok {
			err = c.setOwn(d, kind)
		} else {
			err = c.add(d)
		}
		if err != nil {
			return nil, err
		}
	}
	for _, name := range slices.Collect(maps.Keys(c.Settings)) {
		if own[name] == Path {
			c.Settings[name] = c.Settings[name].with(resolve(c.Value("dir"), c.Value(name)))
		}
	}
	return c, nil
}

// lists are the directives whose single argument Redis splits like a line of its file.
var lists = strings.Fields(`bind client-output-buffer-limit latency-tracking-info-percentiles oom-score-adj-values save
	shutdown-on-sigint shutdown-on-sigterm`)

// listArgs returns the arguments of d as Redis reads them. The quotes of --save "" reach the server if the flags come
// from a variable such as REDIS_ARGS.
func (d Directive) listArgs() (args []string) {
	if len(d.Args) != 1 || !slices.Contains(lists, d.Name) {
		return d.Args
	}
	words, ok := request.SplitArgs([]byte(d.Args[0]))
	if !ok || len(words) == 0 {
		return d.Args
	}
	for _, word := range words {
		args = append(args, string(word))
	}
	return args
}

// Value returns the value of one of c.Settings, or "".
func (c *Config) Value(name string) string { return c.Settings[name].Value() }

// Value returns the arguments of d, joined with spaces.
func (d Directive) Value() string { return strings.Join(d.Args, " ") }

// with returns d with a single argument.
func (d Directive) with(value string) Directive {
	d.Args = []string{value}
	return d
}

func (d Directive) wrongArity() error {
	hint := invisibleHint(d.Value())
	switch {
	case len(d.Args) == 0:
		return d.errorf("the value is missing")
	case d.File != "" && slices.ContainsFunc(d.Args, func(arg string) bool { return strings.HasPrefix(arg, "#") }):
		hint = "; a comment needs a line of its own"
	case d.Args[0] == "=" || d.Args[0] == ":":
		hint = "; separate the name and the value with a space only"
	}
	return d.errorf("wrong number of arguments%s", hint)
}

// setOwn handles one of RaftKV's own settings.
func (c *Config) setOwn(d Directive, kind Kind) error {
	if len(d.Args) == 0 || len(d.Args) > 1 && kind != List && kind != Words && !isSpacedSize(d.Args) {
		return d.wrongArity()
	}
	value := d.Value()
	switch before := c.Settings[d.Name].Args; {
	case kind == List:
		value = strings.Join(slices.Concat(before, d.Args), ",")
	case kind == Words:
		value = strings.Join(slices.Concat(before, d.Args), " ")
	case d.Name == "log-format" && (strings.EqualFold(value, "legacy") || strings.EqualFold(value, "logfmt")): // Valkey's
		value = "text"
	}
	if len(value) > maxValue {
		return d.errorf("the value is longer than %d bytes", maxValue)
	}
	c.Settings[d.Name] = d.with(value)
	return nil
}

// maxValue limits the length of a value, which repeated directives may extend.
const maxValue = 64 << 10

// isSpacedSize reports whether args are a number and a unit, such as 512 MB.
func isSpacedSize(args []string) bool {
	_, err := strconv.ParseFloat(args[0], 64)
	return len(args) == 2 && err == nil && slices.Contains(sizeUnits, strings.ToLower(args[1]))
}

var sizeUnits = strings.Fields("b k kb ki kib m mb mi mib g gb gi gib t tb ti tib")

// add handles a directive that is not one of RaftKV's own settings.
func (c *Config) add(d Directive) error {
	if d.Name == "loadmodule" && len(d.Args) > 1 && path.Base(d.Args[0]) == seriesModule {
		return c.addSeriesArguments(d)
	}
	if r, ok := refused[d.Name]; ok {
		if !slices.Contains(r.harmless, strings.ToLower(d.Value())) && !d.loadsBuiltIn() {
			return d.errorf("%s", r.why)
		}
		c.Unused[d.Name] = d
		c.LoadsSearch = c.LoadsSearch || d.loadsBuiltIn() && path.Base(d.Args[0]) == "redisearch.so"
		return nil
	}
	declared := settings.Find(d.Name)
	switch {
	case d.Name == "save":
		return c.addSave(d)
	case declared == nil && !slices.Contains(structural, d.Name) && !slices.Contains(unused, d.Name):
		return &UnknownError{d}
	case len(d.Args) == 0:
		return d.wrongArity()
	case slices.Contains(structural, d.Name):
		return c.addStructural(d)
	case declared == nil || declared.Scope == settings.Constant:
		c.Unused[d.Name] = d
	case declared.Scope == settings.Inert || declared.Scope == settings.Translated:
		c.Settings[d.Name] = d.with(d.Value())
	case declared.Tolerant && !isValid(declared, d.Value()):
		c.Unused[d.Name] = d
	default:
		c.Tunables[d.Name] = d.with(d.Value())
	}
	return nil
}

// addSeriesArguments treats the arguments of the time series module as the ts-* directives. As in Redis, those
// directives take precedence.
func (c *Config) addSeriesArguments(d Directive) error {
	values, err := series.FromArguments(d.Args[1:])
	if err != nil {
		return d.errorf("%v", err)
	}
	for _, v := range values {
		if _, set := c.Tunables[v.Name]; set {
			continue
		}
		setting := d.with(v.Text)
		setting.Name = v.Name
		if err := c.add(setting); err != nil {
			return err
		}
	}
	return nil
}

func isValid(d *settings.Setting, value string) bool {
	_, err := d.Parse(value)
	return err == nil
}

// addSave handles save. Its directives accumulate within a file or the command line, and an empty
// one clears the list.
func (c *Config) addSave(d Directive) error {
	value := d.Value()
	if before := c.Settings[d.Name]; value != "" && before.Value() != "" && before.File == d.File {
		value = before.Value() + " " + value
	}
	return c.setOwn(d.with(value), Scalar)
}

func (c *Config) addStructural(d Directive) error {
	if words := strings.Fields(d.Args[0]); len(d.Args) == 1 && len(words) > 1 && d.Name == "user" {
		d.Args = words // as in --user "a on"
	}
	switch {
	case d.Name == "user":
		c.Users = append(c.Users, d)
	case d.Name == "rename-command" && len(d.Args) == 2:
		c.Renames = append(c.Renames, d)
	case d.Name == "bind":
		if err := checkBind(d); err != nil {
			return err
		}
		c.Settings[d.Name] = d.with(d.Value())
	case d.Name == "rename-command" || len(d.Args) != 1:
		return d.wrongArity()
	default:
		c.Settings[d.Name] = d
		return checkStructural(d)
	}
	return nil
}

// checkStructural validates a directive with one argument.
func checkStructural(d Directive) error {
	switch value := d.Args[0]; d.Name {
	case "port", "tls-port":
		if _, err := strconv.ParseUint(value, 10, 16); err != nil {
			return d.errorf("must be a number from 0 to 65535, not %q", value)
		}
	case "cluster-enabled":
		if !strings.EqualFold(value, "yes") && !strings.EqualFold(value, "no") {
			return d.errorf("must be yes or no, not %q", value)
		}
	case "dir":
		if value == "" {
			return d.errorf("the value is empty")
		}
	default:
		if value == "" || strings.ContainsAny(value, `/\`) {
			return d.errorf("must be a file name without a directory, not %q", value)
		}
	}
	return nil
}
