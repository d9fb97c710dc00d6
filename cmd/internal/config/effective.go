package config

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// Effective is a setting's final value, with secrets redacted.
type Effective struct {
	Name, Value string
	Source      string // where the value was set, or "default"
}

const showDescription = `Checks a node's configuration without starting the node, and prints each
effective setting with its source. It takes the same arguments and environment
as a node, including a redis.conf. It hides secrets. If the node has run before,
a second table shows which cluster-wide values are in force and why, as the node
last saw them. See raftkv help configuration.

Exit status: 0 if the configuration is valid, 1 if a file that it names is
unusable, 2 for a usage error.`

// Explain is like ParseInvocation, and also returns the effective settings.
func Explain(in Invocation) (cfg *Config, all []Effective, done bool, err error) {
	if slices.Contains(in.Args, "--help") || slices.Contains(in.Args, "-h") {
		_, err := fmt.Fprintf(in.Stdout, "Usage: raftkv config [redis-server] [FILE] [flags]\n\n%s\n", showDescription)
		return nil, nil, true, err
	}
	cfg, src := &Config{}, newResolver(in.Environ)
	flags, done, err := cfg.parse(in, src)
	if done || err != nil {
		return nil, nil, done, err
	}
	for _, f := range flags {
		if f.Name != "help" && f.Name != "version" {
			all = append(all, cfg.effective(f, src))
		}
	}
	return cfg, append(all, cfg.effectiveDirectives(src)...), false, nil
}

// derivedFrom lists the directives that can determine a flag's value.
var derivedFrom = map[string][]string{
	"resp-addr": {"tls-port", "port", "bind"}, "data-dir": {"dir"}, "follower-mode": {"cluster-enabled"},
}

func (c *Config) effective(f *kong.Flag, src *resolver) Effective {
	e := Effective{Name: f.Name, Value: fmt.Sprint(f.Target.Interface()), Source: src.describe(f.Name)}
	if f.Target.Kind() == reflect.Slice {
		e.Value = strings.Join(f.Target.Interface().([]string), ",")
	}
	for _, name := range derivedFrom[f.Name] {
		if src.rank(name) > src.rank(f.Name) {
			e.Source = name + " (" + src.describe(name) + ")"
			break
		}
	}
	if f.Name == "resp-advertise" && src.announcedBy != "" {
		e.Source = src.announcedBy + " (" + cmp.Or(src.origin[src.announcedBy], commandLine) + ")"
	}
	if path := src.secretFiles[f.Name]; path != "" {
		e.Source = path + " (" + src.describe(f.Name+fileSuffix) + ")"
	}
	if off := map[string]bool{"resp": c.Redis.NoRESP, "http": c.Redis.NoHTTP, "raft": c.Redis.NoRaft}; off[strings.TrimSuffix(strings.TrimSuffix(f.Name, "-addr"), "-advertise")] {
		e.Value = "(not opened)"
	}
	return e
}

// effectiveDirectives returns the settings that are not flags.
func (c *Config) effectiveDirectives(src *resolver) (all []Effective) {
	const noEffect = "; no effect"
	if len(c.Redis.Listeners) > 0 {
		for _, name := range []string{"bind", "port", "tls-port"} {
			all = append(all, Effective{name, c.Redis.Reported[name], src.describe(name)})
		}
	}
	for _, d := range c.Redis.Tunables {
		all = append(all, Effective{d.Name, d.Value(), d.Source()})
	}
	for _, d := range c.Redis.Users {
		all = append(all, Effective{d.Name, redactRules(d.Args), d.Source()})
	}
	for _, d := range c.Redis.Renames { // the new name is meant to be unguessable
		all = append(all, Effective{d.Name, d.Args[0] + " " + cmp.Or(Secret(d.Args[1]).String(), "(disabled)"), d.Source()})
	}
	for _, name := range slices.Sorted(maps.Keys(c.Redis.Translated)) {
		all = append(all, Effective{name, c.Redis.Translated[name], cmp.Or(src.origin[name], commandLine)})
	}
	for _, name := range slices.Sorted(maps.Keys(c.Ignored)) {
		value := c.Ignored[name]
		if findInert(name).Secret {
			value = Secret(value).String()
		}
		source := cmp.Or(src.origin[name], commandLine)
		if !c.Redis.HasEffect(name) {
			source += noEffect
		}
		all = append(all, Effective{name, value, source})
	}
	for _, name := range c.Redis.Unused {
		d := src.redis.Unused[name]
		all = append(all, Effective{name, d.Value(), d.Source() + noEffect})
	}
	return all
}

// redactRules formats a user's name and rules without passwords and their hashes.
func redactRules(words []string) string {
	words = slices.Clone(words)
	for i, word := range words {
		if i > 0 && word != "" && strings.Contains("<>#!", word[:1]) {
			words[i] = word[:1] + Secret(word).String()
		}
	}
	return strings.Join(words, " ")
}
