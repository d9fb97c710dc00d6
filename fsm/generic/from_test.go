package generic_test

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp/spec"
)

// testdata/released records the data commands of each release, by cluster version. Each line has a
// command's From, whether it writes and, for writes only, its syntax, since only writes affect
// replicas. To record a release, run this at its commit:
//
//	go test ./fsm/generic -run TestNewCommandsNameTheirVersion -record 4
var record = flag.String("record", "", "write the list of released commands of this cluster version")

// newForms maps commands that gained options after a release to the cluster version below which the
// handler rejects those options.
var newForms = map[string]uint64{
	"BITCOUNT": feature.Redis88, "BITOP": feature.Redis88, "GEOSEARCH": feature.Redis88, "GEOSEARCHSTORE": feature.Redis88, "HSCAN": feature.Redis88,
	"HSETEX": feature.Redis88, "SET": feature.Redis88, "ZINTER": feature.Redis88, "ZINTERSTORE": feature.Redis88,
	"ZSCAN": feature.Redis88, "ZUNION": feature.Redis88, "ZUNIONSTORE": feature.Redis88,
	"XADD": feature.StreamRefs, "XTRIM": feature.StreamRefs,
	"XREAD": feature.Redis810, "XREADGROUP": feature.Redis810,
	"FT.ALTER": feature.SearchOptions,

	"TS.MRANGE": feature.Series810, "TS.MREVRANGE": feature.Series810,
}

// TestNewCommandsNameTheirVersion guards rolling upgrades. Nodes on the previous release apply
// entries that this binary logs, and would diverge on an unknown command or option, so both must be
// gated by a cluster version.
func TestNewCommandsNameTheirVersion(t *testing.T) {
	if *record != "" {
		writeReleased(t, *record)
		return
	}
	files, err := filepath.Glob("testdata/released/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no lists of released commands", err)
	}
	for _, file := range files {
		version, err := strconv.ParseUint(strings.TrimSuffix(filepath.Base(file), ".txt"), 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		for _, invalid := range unannounced(declared(generic.All(types.Table())), readReleased(t, file), version, newForms) {
			t.Error(invalid)
		}
	}
}

// TestMissingVersionIsDetected checks that the test above catches a missing gate and explains the
// fix.
func TestMissingVersionIsDetected(t *testing.T) {
	released := []declaration{{"APPEND", "0 write", "key value"}, {"GET", "0 read", ""}, {"XADD", "3 write", "key id"}}
	for _, tt := range []struct {
		name  string
		now   declaration
		forms map[string]uint64
		want  string
	}{
		{"a new command", declaration{"NEW", "0 write", "key"}, nil, "NEW is newer than cluster version 3: write `From: 4` into its declaration"},
		{"a new command of an old version", declaration{"NEW", "3 read", ""}, nil, "NEW is newer than cluster version 3: write `From: 4` into its declaration"},
		{"a new command that says so", declaration{"NEW", "4 write", "key"}, nil, ""},
		{"a new option", declaration{"APPEND", "0 write", "key value [NX]"}, nil,
			"APPEND has a new form: let its handler refuse what is new while ClusterVersion is below 4, and write `\"APPEND\": 4` into newForms"},
		{"a new option that waits", declaration{"APPEND", "0 write", "key value [NX]"}, map[string]uint64{"APPEND": 4}, ""},
		{"a new option that came too early", declaration{"APPEND", "0 write", "key value [NX]"}, map[string]uint64{"APPEND": 3},
			"APPEND has a new form: let its handler refuse what is new while ClusterVersion is below 4, and write `\"APPEND\": 4` into newForms"},
		{"another version", declaration{"XADD", "0 write", "key id"}, nil, "XADD was `3 write` at cluster version 3 and is `0 write` now: old logs and older nodes need it as it was"},
		{"a read that writes", declaration{"GET", "0 write", "key"}, nil, "GET was `0 read` at cluster version 3 and is `0 write` now: old logs and older nodes need it as it was"},
	} {
		now := []declaration{tt.now}
		for _, c := range released {
			if c.name != tt.now.name {
				now = append(now, c)
			}
		}
		if got := strings.Join(unannounced(now, released, 3, tt.forms), "; "); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
	want := "GET is gone, and was there at cluster version 3: old logs and older nodes need it"
	if got := strings.Join(unannounced([]declaration{released[0], released[2]}, released, 3, nil), "; "); got != want {
		t.Errorf("a command that is gone: %s", got)
	}
}

// declaration is the part of a command that must match across binaries in one cluster.
type declaration struct {
	name  string // "SET", "XGROUP|CREATE"
	since string // From and "write" or "read": "3 write"
	form  string // the syntax if it writes
}

func (d declaration) from() uint64 {
	from, _, _ := strings.Cut(d.since, " ")
	n, _ := strconv.ParseUint(from, 10, 64)
	return n
}

// unannounced returns the commands in now that a released binary would treat differently.
func unannounced(now, released []declaration, version uint64, forms map[string]uint64) (faults []string) {
	invalid := func(format string, args ...any) { faults = append(faults, fmt.Sprintf(format, args...)) }
	then := make(map[string]declaration)
	for _, c := range released {
		then[c.name] = c
	}
	for _, c := range now {
		old, known := then[c.name]
		delete(then, c.name)
		switch {
		case !known && c.from() <= version:
			invalid("%s is newer than cluster version %d: write `From: %d` into its declaration", c.name, version, version+1)
		case !known:
		case c.since != old.since:
			invalid("%s was `%s` at cluster version %d and is `%s` now: old logs and older nodes need it as it was", c.name, old.since, version, c.since)
		case c.form != old.form && forms[c.name] <= version:
			invalid("%s has a new form: let its handler refuse what is new while ClusterVersion is below %d, and write `%q: %[2]d` into newForms", c.name, version+1, c.name)
		}
	}
	for _, c := range released {
		if _, gone := then[c.name]; gone {
			invalid("%s is gone, and was there at cluster version %d: old logs and older nodes need it", c.name, version)
		}
	}
	return faults
}

// declared lists commands, containers and subcommands.
func declared(commands []command.Command) (list []declaration) {
	for _, c := range commands {
		list = append(list, declare(&c, c.From))
		for i := range c.Sub {
			list = append(list, declare(&c.Sub[i], max(c.From, c.Sub[i].From)))
		}
	}
	return list
}

func declare(c *command.Command, from uint64) declaration {
	name := strings.ToUpper(c.FullName())
	if c.Kind == spec.Write {
		return declaration{name, fmt.Sprint(from, " write"), c.Syntax}
	}
	return declaration{name, fmt.Sprint(from, " read"), ""}
}

func readReleased(t *testing.T, file string) (list []declaration) {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		words := strings.SplitN(lines.Text(), " ", 4)
		list = append(list, declaration{words[2], words[0] + " " + words[1], strings.Join(words[3:], "")})
	}
	return list
}

func writeReleased(t *testing.T, version string) {
	t.Helper()
	var b strings.Builder
	for _, c := range declared(generic.All(types.Table())) {
		b.WriteString(strings.TrimSpace(c.since+" "+c.name+" "+c.form) + "\n")
	}
	if err := os.MkdirAll("testdata/released", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("testdata/released/"+version+".txt", []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
