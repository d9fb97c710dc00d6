package transport

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestDistantWindow(t *testing.T) {
	for name, tt := range map[string]struct{ entrySize, want int }{
		"small entries": {100, maxInFlightDistant},
		"large entries": {3 << 20, 3},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				_, n1, n2 := pair(t)
				n1.cfg.Distant = func(string) bool { return true }
				n2.Raft()
				p := pipe(t, n1).(*pipeline)
				p.c.out.conn = discardingConn{p.c.link.Conn}
				go func() {
					for err := error(nil); err == nil; {
						_, err = p.AppendEntries(&raft.AppendEntriesRequest{Entries: entries(tt.entrySize)}, new(raft.AppendEntriesResponse))
					}
				}()
				synctest.Wait()
				p.mu.Lock()
				defer p.mu.Unlock()
				if got := len(p.queue); got != tt.want {
					t.Errorf("%d requests in flight, want %d", got, tt.want)
				}
			})
		})
	}
}

// discardingConn accepts any amount of data.
type discardingConn halfConn

func (discardingConn) Write(b []byte) (int, error) { return len(b), nil }

func TestFill(t *testing.T) {
	for _, tt := range []struct {
		name             string
		distant, deposed bool
		last             uint64
		entrySize, want  int
	}{
		{"to the end of the log", true, false, 500, 10, 500},
		{"many entries", true, false, 1 << 20, 10, maxFilledEntries},
		{"large entries", true, false, 500, 1 << 20, 4},
		{"a near peer", false, false, 500, 10, 1},
		{"a log that a later leader may have changed", true, true, 500, 10, 1},
	} {
		data := make([]byte, tt.entrySize)
		r := &raftTransport{t: &Transport{cfg: Config{
			Distant:    func(string) bool { return tt.distant },
			Replicates: func(string, uint64) bool { return !tt.deposed },
			ReadLog: func(index uint64, e *raft.Log) bool {
				*e = raft.Log{Index: index, Data: data}
				return index <= tt.last
			},
		}}}
		req := &raft.AppendEntriesRequest{Entries: []*raft.Log{{Index: 1}}}
		r.fill("node2", req)
		if got := len(req.Entries); got != tt.want || req.Entries[got-1].Index != uint64(got) {
			t.Errorf("%s: %d entries up to index %d, want %d", tt.name, got, req.Entries[got-1].Index, tt.want)
		}
	}
}
