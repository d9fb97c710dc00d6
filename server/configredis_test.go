//go:build integration

package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// ownValues are settings whose value or error depends on the machine or node.
var ownValues = []string{"bind", "port", "locale-collate", "notify-keyspace-events"}

var withoutNewerPolicies = strings.NewReplacer("volatile-lrm, ", "", "allkeys-lrm, ", "")

// Every Redis setting exists, accepts its default if Redis does, and rejects invalid values with
// Redis's error.
func TestConfigKnowsRedisSettings(t *testing.T) {
	s := newTestServer(t)
	for _, ref := range []*realredis.Reference{realredis.Former, realredis.Followed} {
		t.Run(ref.Name, func(t *testing.T) {
			redis := ref.Run(t).Client(t)
			ask := func(words ...string) string {
				var args [][]byte
				for _, w := range words {
					args = append(args, []byte(w))
				}
				reply, err := redis.Do(args)
				if err != nil {
					t.Fatal(err)
				}
				return string(reply)
			}
			all := settingsOf(t, ask("CONFIG", "GET", "*"))
			if len(all) < 100 {
				t.Fatalf("Redis has only %d settings", len(all))
			}
			for name, value := range all {
				if ours := localDo(t, s, "CONFIG", "GET", name); ours == "*0\r\n" {
					if ref == realredis.Former { // Valkey has more than Redis 7.2
						t.Errorf("%s is unknown", name)
					}
					continue
				}
				if slices.Contains(ownValues, name) {
					continue
				}
				if want, got := ask("CONFIG", "SET", name, value), localDo(t, s, "CONFIG", "SET", name, value); got != want {
					t.Errorf("CONFIG SET %s %q: got %q, want %q", name, value, got, want)
				}
				// Valkey's limits differ from Redis 7.2's, and we have additional log levels.
				if ref != realredis.Former || name == "loglevel" || strings.HasPrefix(name, "tls-") || strings.HasPrefix(name, "cluster-announce-") {
					continue
				}
				for _, wrong := range []string{"a b", "-3", "101%"} {
					got := withoutNewerPolicies.Replace(localDo(t, s, "CONFIG", "SET", name, wrong))
					if want := ask("CONFIG", "SET", name, wrong); got != want && want != "+OK\r\n" {
						t.Errorf("CONFIG SET %s %q: got %q, want %q", name, wrong, got, want)
					}
				}
			}
		})
	}
}

// settingsOf parses a CONFIG GET reply.
func settingsOf(t *testing.T, reply string) map[string]string {
	t.Helper()
	v, err := resp.Parse([]byte(reply))
	if err != nil {
		t.Fatal(err)
	}
	all := make(map[string]string)
	for i := 0; i+1 < len(v.Elems); i += 2 {
		all[string(v.Elems[i].Str)] = string(v.Elems[i+1].Str)
	}
	return all
}
