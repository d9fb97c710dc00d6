package rdbfile

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/generic"
)

func TestParseTarget(t *testing.T) {
	const json, bloom, search, series = 1, 2, 4, 8
	for _, tt := range []struct {
		name, canonical string
		lacks           modules
	}{
		{"", "oldest", 0}, {"oldest", "oldest", 0},
		{"redis-8", "redis-8", 0}, {"redis-8.0", "redis-8.0", 0}, {"redis-8+json", "redis-8", 0},
		{"redis-7.4", "redis-7.4", json | bloom | search | series}, {"valkey-9", "valkey-9", json | bloom | search | series},
		{"Valkey-9+JSON", "valkey-9+json", bloom | search | series}, {"redis-7.2+bloom", "redis-7.2+bloom", json | search | series},
		{"redis-7.4+bloom+json", "redis-7.4+json+bloom", search | series}, {"redis-7.4+search+json+bloom", "redis-7.4+json+bloom+search", series},
		{"redis-7.4+timeseries+search+json+bloom", "redis-7.4+json+bloom+search+timeseries", 0},
	} {
		got, err := ParseTarget(tt.name)
		if err != nil || got.String() != tt.canonical || got.lacks != tt.lacks {
			t.Errorf("%q: got %s lacking %b, %v; want %s lacking %b", tt.name, got, got.lacks, err, tt.canonical, tt.lacks)
		}
	}
	for _, name := range []string{"+json", "redis-7.4+", "redis-7.4+graph", "json", "x+json"} {
		if got, err := ParseTarget(name); err == nil {
			t.Errorf("%q: got %s, want an error", name, got)
		}
	}
}

func TestModuleErrorsAdd(t *testing.T) {
	part := func(keys ...TypeKeys) *ModuleError { return &ModuleError{"redis-7.0", keys} }
	key := func(name string) generic.FileKey { return generic.FileKey{DB: 1, Key: name} }
	var all *ModuleError
	for _, p := range []*ModuleError{nil, part(TypeKeys{0, 2, key("a")}), nil, part(TypeKeys{0, 3, key("b")}, TypeKeys{1, 1, key("c\r\n")})} {
		all = all.Add(p)
	}
	for _, want := range []string{`("a" in database 1, and 4 more)`, `("c\r\n" in database 1)`} {
		if !IsRefusal(all) || !strings.Contains(all.Error(), want) {
			t.Errorf("got %v, want a refusal with %s", all, want)
		}
	}
}

func TestRefusalDistinguishesAReplicaFromItsTarget(t *testing.T) {
	target, _ := ParseTarget("redis-8.0")
	const want = "this build of redis-8.0, whose modules are unknown, needs modules"
	if got := target.WithoutModules().RefuseKey(0, 0, []byte("k")).Error(); !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want the prefix %q", got, want)
	}
}
