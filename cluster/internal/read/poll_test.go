package read

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/tests/support/memnet"
)

// pollVoter answers a poll after some time.
type pollVoter struct {
	id    string
	after time.Duration
	term  uint64 // 0: an error
}

// allBut is the ID of the only voter with another history.
type allBut string

func (other allBut) SharesHistory(id string) bool { return id != string(other) }

// pollOf returns a poll of the given voters.
func pollOf(t *testing.T, voters []pollVoter) (*termPoll, []string) {
	t.Helper()
	var mu sync.Mutex
	addrs := map[string]string{}
	start := func(id string, prepare func(*transport.Transport)) *transport.Transport {
		trans, err := transport.New(transport.Config{
			Addr: "127.0.0.1:0", Self: transport.Identity{ID: id, Cluster: "c"},
			Listen: pollNetwork.Listen, Dial: pollNetwork.Dial, Ticker: ticker.NewTicker(),
			Resolve: func(id string) (addr string, ok bool) {
				mu.Lock()
				defer mu.Unlock()
				addr, ok = addrs[id]
				return addr, ok
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { trans.Close() })
		prepare(trans)
		mu.Lock()
		addrs[id] = trans.Addr()
		mu.Unlock()
		trans.Start()
		return trans
	}
	n := &Reader{Tasks: task.NewGroup(nil)}
	n.Init()
	t.Cleanup(n.Tasks.Cancel)
	n.Trans = start("me", func(*transport.Transport) {})
	var ids []string
	for _, v := range voters {
		start(v.id, func(trans *transport.Transport) {
			trans.Handle(rpc.KindTerm, false, func(ctx context.Context, _ transport.Peer, req []byte) ([]byte, error) {
				sleep.For(ctx, v.after)
				if v.term == 0 || ctx.Err() != nil {
					return nil, errors.New("it has none")
				}
				return binary.LittleEndian.AppendUint64(req, v.term), nil
			})
		})
		ids = append(ids, v.id)
	}
	return &termPoll{r: n, term: 7, number: 1, replies: make(chan termReply, len(ids)), peers: allBut("foreign")}, ids
}

// The delays are those of a wide-area network, so all replies arrive long after the remaining
// voters were asked.
func TestPoll(t *testing.T) {
	t.Parallel()
	const far = 50 * time.Millisecond
	for _, c := range []struct {
		name   string
		voters []pollVoter
		need   int
		want   bool
	}{
		{"the only other voter is far", []pollVoter{{"a", far, 7}}, 1, true},
		{"all are needed, and far", []pollVoter{{"a", far, 7}, {"b", 2 * far, 7}}, 2, true},
		{"the first fails at once, the second is far", []pollVoter{{"a", 0, 0}, {"b", far, 7}}, 1, true},
		{"the first is behind, the second is far", []pollVoter{{"a", 0, 6}, {"b", far, 7}}, 1, true},
		{"the first is slow, the second answers", []pollVoter{{"a", 20 * far, 7}, {"b", 0, 7}}, 1, true},
		{"one is further", []pollVoter{{"a", far, 8}, {"b", 2 * far, 7}}, 1, false},
		{"another history reuses the term", []pollVoter{{"foreign", 0, 7}}, 1, false},
		{"another history has a later term", []pollVoter{{"foreign", 0, 8}, {"b", far, 7}}, 1, true},
		{"a minority", []pollVoter{{"a", far, 7}, {"b", 0, 6}, {"c", 0, 0}}, 2, false},
		{"all voters time out", []pollVoter{{"a", 3 * replica.RoundTimeout, 7}, {"b", 3 * replica.RoundTimeout, 7}}, 1, false},
	} {
		t.Run(c.name, inBubble(func(t *testing.T) {
			p, ids := pollOf(t, c.voters)
			begin := time.Now()
			if got := p.run(ids, c.need); got != c.want {
				t.Errorf("after %v: %v, want %v", time.Since(begin), got, c.want)
			}
			if took := time.Since(begin); took > 2*replica.RoundTimeout {
				t.Errorf("it took %v", took)
			}
		}))
	}
}

// pollNetwork connects the transports of all tests.
var pollNetwork memnet.Network

// inBubble runs a subtest in simulated time.
func inBubble(test func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) { synctest.Test(t, test) }
}
