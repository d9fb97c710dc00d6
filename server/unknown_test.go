package server

import (
	"bytes"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// A stuck applier reads its entry's commands long after their client got UNKNOWN. If the connection had reused their
// memory, this replica would apply other bytes than the rest.
func TestUnknownOutcomeKeepsTheCommands(t *testing.T) {
	for name, pipeline := range map[string]func(v string) []string{
		"pipeline":    func(v string) []string { return []string{"SET a " + v, "STRLEN a", "SELECT 1", "RPUSH b " + v} },
		"transaction": func(v string) []string { return []string{"MULTI", "SET a " + v, "PUBLISH c " + v, "EXEC"} },
		"script":      func(v string) []string { return []string{"EVAL redis.call('SET','a',ARGV[1]) 0 " + v} },
		"chain":       func(v string) []string { return []string{"RPUSH b e", "BLPOP b 1", "SET a " + v} },
	} {
		for _, size := range []int{10, 3 << 10, 60 << 10, 2 << 20} { // copied by redcon, and in each kind of input buffer
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				s := newTestServer(t)
				held := entry.Batch{Version: feature.Newest}
				var want []byte
				s.fake.set(func(f *fake) {
					f.refuse = func(_ int, p *api.Proposal) error {
						held.Proposals = append(held.Proposals, p.Proposal)
						want = entry.Append(nil, &held)
						return &api.UnavailableError{Err: api.ErrUnknownOutcome, Cause: "stuck"}
					}
				})
				c := s.dial()
				run := func(letter string) {
					var raw string
					for _, line := range pipeline(strings.Repeat(letter, size)) {
						raw += respclient.Encode(strings.Fields(line)...)
					}
					c.send(raw + inline("ECHO done"))
					c.readUntil("done\r\n")
				}
				run("x")
				s.fake.set(func(f *fake) { f.refuse = nil })
				for range 3 {
					run("y")
				}
				s.fake.set(func(*fake) {
					if got := entry.Append(nil, &held); len(held.Proposals) == 0 || !bytes.Equal(got, want) {
						t.Errorf("with values of %d bytes, %d proposals have become %.80q", size, len(held.Proposals), got)
					}
				})
			})
		}
	}
}
