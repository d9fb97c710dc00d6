package api

import (
	"fmt"
	"strconv"
	"strings"
)

// Prefixes of join list items other than HOST:PORT.
const (
	// JoinService is the prefix of a DNS SRV name, as in srv=_raft._tcp.kv.example.
	JoinService = "srv="
	// JoinExpect is the prefix of the expected size of a new cluster, as in expect=3.
	JoinExpect = "expect="
)

// MaxSeeds is the maximum number of addresses that one name in a join list may resolve to.
const MaxSeeds = 64

// ExpectedSize returns the cluster size given by expect= in a join list, or 0 if there is none.
func ExpectedSize(join []string) (nodes int, err error) {
	for _, item := range join {
		text, ok := strings.CutPrefix(item, JoinExpect)
		if !ok {
			continue
		}
		if nodes > 0 {
			return 0, fmt.Errorf("%s is specified more than once", JoinExpect)
		}
		if nodes, err = strconv.Atoi(text); err != nil || nodes < 2 || nodes > MaxSeeds {
			return 0, fmt.Errorf("invalid %q: the cluster size must be between 2 and %d", item, MaxSeeds)
		}
	}
	return nodes, nil
}
