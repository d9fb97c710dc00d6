//go:build integration

package fsm

import (
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

// A self-referencing result stops at the depth limit, and the truncated part is charged too. A
// follower traverses it even though it writes no reply.
func TestSelfReferencingTables(t *testing.T) {
	r := newRig(t)
	for _, text := range []string{
		"local t = {} for i = 1, 1000 do t[i] = t end return t",
		"local t = {} for i = 1, 4e6 do t[i] = t end return t",
		"local t = {map = {}} for i = 1, 1e6 do t.map[i] = t end return t",
	} {
		r.index++
		eval := entry.Command{Args: [][]byte{[]byte("EVAL"), []byte("redis.call('set', 'k', 1) " + text), []byte("0")}}
		batch := &entry.Batch{Version: feature.Newest, Now: r.now, Proposals: []entry.Proposal{{Commands: []entry.Command{eval}}}}
		if took := cputime.Of(func() { r.m.Apply(Position{Index: r.index, Term: 1}, batch, nil) }); took > cputime.Scale(time.Minute) {
			t.Fatalf("%s: took %v of CPU time", text, took)
		}
		r.want(text, r.do("EXISTS k"), ":0")
	}
}
