//go:build nightly

package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
)

// A hundred large entries per second must remove keys as fast as they expire. Below version 3 they
// must not, to match older binaries.
func TestBacklogIsBounded(t *testing.T) {
	const (
		entries, each = 60, 2000
		pause, ttl    = 10, 100 // milliseconds
	)
	fields := strings.Repeat(" f%[1]d:%[2]d:0", 1)
	for i := 1; i < 100; i++ {
		fields += fmt.Sprintf(" f%%[1]d:%%[2]d:%d", i)
	}
	pairs := strings.ReplaceAll(fields, " f", " v f")[2:] + " v"
	for _, tt := range []struct {
		name string
		add  func(entry int) (p entry.Proposal)
	}{
		{"keys", func(n int) (p entry.Proposal) {
			for i := range each {
				p.Commands = append(p.Commands, writes(fmt.Sprintf("SET k%d:%d v PX %d", n, i, ttl))...)
			}
			return p
		}},
		{"fields", func(n int) (p entry.Proposal) {
			for i := range each / 100 {
				p.Commands = append(p.Commands, writes(fmt.Sprintf("HSET h "+pairs, n, i), fmt.Sprintf("HPEXPIRE h %[3]d FIELDS 100"+fields, n, i, ttl))...)
			}
			return p
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			// Without a backlog, only the keys that have not expired are stored.
			peak := func(version uint64) (limit int64) {
				r := rigAt(t, version)
				r.do("HSET h stays v")
				for n := range entries {
					r.apply(tt.add(n))
					r.now += pause
					limit = max(limit, r.m.Bytes())
				}
				return limit
			}
			r := rigAt(t, 3)
			r.do("HSET h stays v")
			for n := range ttl/pause + 1 {
				r.apply(tt.add(n))
			}
			live := r.m.Bytes()
			if got := peak(3); got > live*6/5 {
				t.Errorf("up to %d bytes stored, %d of them live", got, live)
			}
			if got := peak(2); got < 3*live {
				t.Errorf("at version 2 up to %d bytes stored, %d of them live: it removes more than it may", got, live)
			}
		})
	}
}
