package api

import (
	"fmt"
	"strconv"
	"strings"
)

// The items of a join list that are not HOST:PORT.
const (
	// JoinService begins the name of SRV records: srv=_raft._tcp.kv.example.
	JoinService = "srv="
	// JoinExpect begins the number of nodes of a new cluster: expect=3.
	JoinExpect = "expect="
)

// MaxSeeds is how many addresses one name of a join list may stand for.
const MaxSeeds = 64

// Expected returns how many nodes a join list says that a new cluster has, or 0 if it does not
// say.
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
