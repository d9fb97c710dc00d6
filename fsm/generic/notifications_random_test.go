//go:build integration

package generic_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/gen"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/supported"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// notCompared are commands whose notifications cannot be compared in random sequences.
var notCompared = map[string]string{
	"spop":           "removes random members, so the two sides would differ from then on",
	"pfdebug":        "is about the form of a value",
	"pfselftest":     "takes a second",
	"pfcount":        "in Redis, it breaks a WATCH when it stores the count",
	"debug":          "not a command of clients",
	"zremrangebylex": "with unequal scores, its result in Redis depends on the random shape of a skip list",
}

// TestNotificationsRandom compares the notifications and WATCH invalidations of random commands
// with a real Redis.
func TestNotificationsRandom(t *testing.T) {
	sequences, steps := tier.Size(1, 5), 400
	var specs []spec.Command
	for _, c := range generic.All(types.Table()) {
		if c.Since < "7.4" && c.Group.Module() == "" && c.Group != spec.Scripting { // the reference server is older and has no modules, and scripts need a Machine
			specs = append(specs, c.Command)
		}
	}
	blocking := func(name string) bool {
		return slices.ContainsFunc(specs, func(c spec.Command) bool { return strings.EqualFold(c.Name, name) && c.Flags&spec.Blocking != 0 })
	}
	var places []dbKey
	for _, key := range gen.Keys() {
		places = append(places, dbKey{0, key})
	}
	places = append(places, dbKey{1, "s0"}, dbKey{1, "l0"}, dbKey{1, "x0"})
	real := observeRedis(t, "An", places)
	known, err := supported.Query(real.Conn)
	if err != nil {
		t.Fatal(err)
	}
	for seed := range sequences {
		our := observeOurs(keyspace.AllClasses|keyspace.Creations, places)
		real.Do("FLUSHALL")
		g := gen.New(uint64(seed), specs, func(command, token string) bool {
			_, out := notCompared[command]
			if token == "FAIL" { // Redis does not break a WATCH if BITFIELD only creates the key
				return false
			}
			return !out && known.Has(command, token) && token != "*" && (token != "" || !blocking(command) || command == "xread" || command == "xreadgroup") && token != "BLOCK" && token != "BYLEX"
		})
		g.Now = our.Now
		var last []string
		for range steps {
			_, argv := g.Command()
			args := make([]string, len(argv))
			for i := range argv {
				args[i] = string(argv[i])
			}
			last = append(last[max(0, len(last)-12):], fmt.Sprintf("%.80q", args))
			got, want := our.run(args...), real.run(args...)
			for i := range got.events {
				_, got.events[i], _ = strings.Cut(got.events[i], " ")
			}
			if got.lines() != want.lines() {
				t.Errorf("seed %d, after\n%s\n got\n%swant\n%s", seed, strings.Join(last, "\n"), got.lines(), want.lines())
			}
		}
	}
}

func observeRedis(t *testing.T, classes string, watched []dbKey) *realObserved {
	t.Helper()
	return observeServer(t, realredis.Followed, classes, watched)
}
