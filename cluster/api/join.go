package api

import (
	"fmt"
	"strconv"
	"strings"
)

// Prefixes of join list items other than HOST:PORT.
const (
	// JoinService introduces an SRV name: srv=_raft._tcp.kv.example.
	JoinService = "srv="
	// JoinExpect introduces the size of a new cluster: expect=3.
	JoinExpect = "expect="
)

// MaxSeeds is the maximum number of addresses that one name in a join list may resolve to.
const MaxSeeds = 64

// Expected returns the cluster size given by expect= in a join list, or 0 if there is none.
func Expected(join []string) (nodes int, err error) {
	for _, item := range join {
		text, ok := strings.CutPrefix(item, JoinExpect)
		if !ok {
			continue
		}
		if nodes > 0 {
			return 0, fmt.Errorf("%s is given twice", JoinExpect)
		}
		if nodes, err = strconv.Atoi(text); err != nil || nodes < 2 || nodes > MaxSeeds {
			return 0, fmt.Errorf("%q: write the number of all nodes of the new cluster, from 2 to %d", item, MaxSeeds)
		}
	}
	return nodes, nil
}
