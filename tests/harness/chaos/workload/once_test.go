//go:build linux

package workload

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// An increment is retried with the same sequence number, and all attempts form one operation.
func TestOnceIsRetried(t *testing.T) {
	const refused, unknown = "-CLUSTERDOWN The cluster has no leader\r\n", "-UNKNOWN the outcome of this command is not known\r\n"
	for _, tt := range []struct {
		name    string
		replies []string
		want    check.Outcome
		repeats int
	}{
		{"at once", []string{":1\r\n"}, check.OK, 0},
		{"refused first", []string{refused, ":1\r\n"}, check.OK, 0},
		{"unknown, refused and closed", []string{unknown, refused, "", ":1\r\n"}, check.OK, 3},
		{"a later refusal does not say that it was not done", []string{unknown, "-MOVED 1 there\r\n"}, check.Unknown, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, own, _ := session(t, Forwarded)
			sent := make(chan string, 100)
			serve(t, own, &server{reply: func(args []string) string {
				if args[0] == "RAFT.SESSION" {
					return "$2\r\nid\r\n"
				}
				sent <- strings.Join(args, " ")
				return tt.replies[min(len(sent), len(tt.replies))-1]
			}})
			ctx := context.Background()
			w := &worker{Session: s, workload: check.Once, keys: newKeys(check.Once, 1), rnd: rand.New(rand.NewPCG(1, 1)), working: ctx}
			w.countOnce(ctx, 50)
			ops := s.rec.History.Ops()
			if len(ops) != 1 || ops[0].Outcome != tt.want || ops[0].Repeats != tt.repeats || len(sent) != len(tt.replies) {
				t.Fatalf("%#v after %d tries, want %s with %d repeats", ops, len(sent), tt.want, tt.repeats)
			}
			for range tt.replies {
				if got, want := <-sent, "RAFT.ONCE id 1 INCR "+ops[0].Key; got != want {
					t.Errorf("sent %q, want %q", got, want)
				}
			}
		})
	}
}
