//go:build integration

package generic_test

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/tests/support/cmdtest"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// fieldCommand returns a field expiry command whose times are far in the past or future. Only Redis
// 8 commands get invalid arguments, because the older commands use the error texts of Redis 7.4.
func (g generator) fieldCommand() []string {
	key := g.Pick("h", "h", "h", "a", "a", "s")
	fields := func(values bool) []string {
		n := 1 + g.IntN(3)
		args := []string{g.Pick("FIELDS", "fields"), strconv.Itoa(n)}
		for range n {
			if args = append(args, g.Pick("f", "g", "i", "EX", "FIELDS")); values {
				args = append(args, g.Pick("1", "v", "", "FNX", strings.Repeat("v", 50+g.IntN(16))))
			}
		}
		return args
	}
	ms := g.Pick("0", "1", "33177117420000", "33177117420001", "43177117420000")
	time := strings.Fields(g.Pick("", "PXAT "+ms, "pxat "+ms, "EXAT 33177117421", "EXAT 5", "EX 0", "PX 0"))
	var parts [][]string
	switch g.IntN(12) {
	case 0, 1, 2:
		parts = [][]string{{"HSETEX", key}, strings.Fields(g.Pick("", "", "FNX", "fxx")), time, fields(true)}
	case 3:
		parts = [][]string{{"HSETEX", key}, {"KEEPTTL"}, fields(true)}
	case 4, 5:
		parts = [][]string{{"HGETEX", key}, time, fields(false)}
	case 6:
		parts = [][]string{{"HGETEX", key}, {"PERSIST"}, fields(false)}
	case 7:
		parts = [][]string{{"HGETDEL", key}, fields(false)}
	case 8, 9:
		return slices.Concat([]string{"HPEXPIREAT", key, ms}, strings.Fields(g.Pick("", "NX", "XX", "GT", "LT")), fields(false))
	case 10:
		return slices.Concat([]string{g.Pick("HPERSIST", "HEXPIRETIME"), key}, fields(false))
	default:
		return strings.Fields(g.Pick("DEL h", "DEL a", "HINCRBY h f 1", "HSET h g 2", "HINCRBYFLOAT a f 0.5"))
	}
	if options := parts[1:]; g.IntN(4) == 0 {
		g.Shuffle(len(options), func(i, j int) { options[i], options[j] = options[j], options[i] })
	}
	args := slices.Concat(parts...)
	switch at := 2 + g.IntN(len(args)-2); g.IntN(12) {
	case 0:
		return slices.Delete(args, at, at+1)
	case 1:
		return slices.Insert(args, at, g.Pick("FIELDS", "PXAT", "KEEPTTL", "PERSIST", "FNX", "NX", "-1", "0", "99999999999999999"))
	case 2:
		return args[:at]
	}
	return args
}

// TestSameAsRedis8FieldsRandom compares replies, notifications, WATCH invalidation and stored data.
func TestSameAsRedis8FieldsRandom(t *testing.T) {
	places := []dbKey{{0, "h"}, {0, "a"}, {0, "s"}}
	real, our := observeServer(t, realredis.Redis8, "An", places), observeOurs(keyspace.AllClasses|keyspace.Creations, places)
	twin, ourTwin := cmdtest.NewRedis(t, realredis.Redis8.Run(t).Client(t)), cmdtest.NewStore(3) // run does not return replies
	twin.Do("HELLO", "3")
	our.Version, ourTwin.Version = feature.Import, feature.Import
	g := generator{cmdtest.NewGenerator(8, 8)}
	for step := range tier.Size(1000, 4000) {
		args := []string{"SET", "s", "v"}
		if step > 0 {
			args = g.fieldCommand()
		}
		got, want := our.run(args...), real.run(args...)
		for i, e := range got.events {
			_, got.events[i], _ = strings.Cut(e, " ") // the class
		}
		if got.lines() != want.lines() {
			t.Fatalf("step %d, %q published\n%swant\n%s", step, args, got.lines(), want.lines())
		}
		for _, args := range [][]string{
			args, {"HMGET", args[1], "f", "g", "i", "EX", "FIELDS"}, {"HPEXPIRETIME", args[1], "FIELDS", "5", "f", "g", "i", "EX", "FIELDS"},
		} {
			if got, want := ourTwin.Do(args...), twin.Do(args...); !bytes.Equal(got, want) {
				t.Fatalf("step %d, %q\n got %q\nwant %q", step, args, got, want)
			}
		}
	}
}
