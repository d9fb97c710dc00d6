package groups

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/raftkv/raftkv/cluster/api"
)

// Clients keep a cache full, so a move must not wait for free memory.
func TestMovesIntoAFullCache(t *testing.T) {
	for _, ttl := range [][]string{{"EX", "100000"}, nil} {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 1)
			s.preset(2)
			for i := range 1000 {
				s.do(append([]string{"SET", fmt.Sprint("key", i), strings.Repeat("v", 1000)}, ttl...)...)
			}
			home := s.groups[0]
			home.full.Store(&Headroom{Limit: 0, Memory: 1 << 30, Evicts: true})
			if ttl == nil { // an allkeys policy without maxmemory leaves 4% of the memory free
				free := home.Machine.Bytes() / 25
				home.full.Store(&Headroom{Limit: free, Memory: free, Evicts: true, EvictsAny: true})
			}
			s.change(api.GroupChange{Op: api.RemoveGroup, Name: "g2"})
			s.eventually(s.balanced)
		})
	}
}
