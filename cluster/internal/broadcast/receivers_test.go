package broadcast

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/glob"
)

func TestCountReceiversLimitsMatching(t *testing.T) {
	for _, tc := range []struct {
		pattern  string
		wantLast int
	}{
		{"user:%d:*", 0},
		{"*:events:%d:*", 0},
		{"*[xy]%d*", 1},
		{"v*[xy]%d*", 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			leader, follower, _ := threeNodes(t)
			follower.set(api.ChannelSubscription, "news", 2)
			follower.set(api.PatternSubscription, "n*s", 3)
			for i := range 500 {
				follower.set(api.PatternSubscription, fmt.Sprintf(tc.pattern, i), 1)
			}
			names := [][]byte{[]byte("news"), []byte("quiet")}
			for i := range 100 {
				names = append(names, fmt.Append(nil, strings.Repeat("v", 1000), i))
			}
			done := make(chan struct{})
			defer close(done)
			channel, shard := leader.CountReceivers(names, done)
			got, want := []int{channel[0], channel[1], channel[len(names)-1], slices.Max(shard)}, []int{5, 0, tc.wantLast, 0}
			if !slices.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", tc.pattern, got, want)
			}
		})
	}
}

func TestPatternCounterAgreesWithGlob(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	text := func() []byte {
		const alphabet = `aaabbb**?[]\^-`
		b := make([]byte, r.IntN(6))
		for i := range b {
			b[i] = alphabet[r.IntN(len(alphabet))]
		}
		return b
	}
	for range 2000 {
		var names [][]byte
		for range 20 {
			names = append(names, text())
		}
		c, want := newPatternCounter(names), make([]int, len(names))
		patterns := []string{string(text()), string(text()), string(text())}
		for _, p := range patterns {
			c.add(p, 2)
			for i, name := range names {
				if glob.Match(p, name) {
					want[i] += 2
				}
			}
		}
		c.seal()
		for i, name := range names {
			if got, ok := c.count(string(name)); got != want[i] || !ok {
				t.Fatalf("%q in %q: got %d, %v, want %d", name, patterns, got, ok, want[i])
			}
		}
	}
}
