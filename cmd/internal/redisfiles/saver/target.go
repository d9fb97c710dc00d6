package saver

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
)

// releases lists the first release of each target, newest first.
var releases = []struct {
	product      string
	major, minor int
	target       string
}{
	{"redis", 8, 8, "redis-8"}, {"redis", 8, 0, "redis-8.0"}, {"redis", 7, 4, "redis-7.4"}, {"redis", 7, 2, "redis-7.2"}, {"redis", 7, 0, "redis-7.0"},
	{"valkey", 9, 1, "valkey-9"}, {"valkey", 9, 0, "valkey-9.0"}, {"valkey", 8, 0, "valkey-8"}, {"valkey", 0, 0, "valkey-7.2"},
}

// targetsFor returns the targets to try in order. The last one holds any data. configured is a
// target's name, and server is as in redisfiles.Set.Server; either may be empty. asValkey is as in Config.
func targetsFor(configured, server string, asValkey bool) []rdbfile.Target {
	if server == "" && asValkey {
		server = "valkey 7.2"
	}
	var product, name string
	var major, minor int
	_, _ = fmt.Sscanf(server, "%s %d.%d", &product, &major, &minor) // an unknown server gets the oldest format
	for _, r := range releases {
		if name == "" && r.product == product && (major > r.major || major == r.major && minor >= r.minor) {
			name = r.target
		}
	}
	name = cmp.Or(configured, name)
	first, _ := rdbfile.ParseTarget(name) // the names are valid
	if name == "" && product == "redis" && major > 0 {
		first = rdbfile.Redis62
	}
	targets := []rdbfile.Target{first}
	if strings.HasPrefix(name, "valkey") || asValkey && configured == "" {
		newest, _ := rdbfile.ParseTarget("valkey-9")
		targets = append(targets, newest)
	}
	oldest, _ := rdbfile.ParseTarget("")
	return append(targets, oldest)
}
