package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestDistantWindow(t *testing.T) {
	const far = 70 * time.Millisecond
	for name, tt := range map[string]struct {
		roundTrip, interval, after time.Duration // interval is the time between entries
		entrySize, want            int
	}{
		"loopback":       {100 * time.Microsecond, 0, time.Second, 100, maxInFlight},
		"another zone":   {2 * time.Millisecond, 0, 0, 100, maxInFlightDistant},
		"another region": {far, 0, time.Second, 100, maxInFlightDistant},
		"evenly spaced":  {far, 0, far/2 + time.Millisecond, 100, maxInFlight + maxInFlightDistant/2},
		"large entries":  {far, 0, time.Second, 3 << 20, 3},
		"a slow disk":    {2 * time.Millisecond, 3 * time.Millisecond, time.Second, 100, 4},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				_, n1, n2 := pair(t)
				n1.cfg.RoundTrip = func(string) time.Duration { return tt.roundTrip }
				n2.Raft()
				p := pipe(t, n1).(*pipeline)
				p.c.out.conn = discardingConn{p.c.link.Conn}
				go func() {
					for err := error(nil); err == nil; time.Sleep(tt.interval) {
						_, err = p.AppendEntries(&raft.AppendEntriesRequest{Entries: entries(tt.entrySize)}, new(raft.AppendEntriesResponse))
					}
				}()
				defer time.Sleep(time.Second) // for the sender to exit
				defer p.Close()
				time.Sleep(tt.after)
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
		name            string
		roundTrip       time.Duration
		deposed         bool
		last            uint64
		entrySize, want int
	}{
		{"to the end of the log", time.Second, false, 500, 10, 500},
		{"many entries", time.Second, false, 1 << 20, 10, maxFilledEntries},
		{"large entries", time.Second, false, 500, 1 << 20, 4},
		{"a near peer", time.Millisecond, false, 500, 10, 1},
		{"a peer in another zone", 2 * time.Millisecond, false, 500, 10, 125},
		{"a log that a later leader may have changed", time.Second, true, 500, 10, 1},
	} {
		data := make([]byte, tt.entrySize)
		r := &raftTransport{t: &Transport{cfg: Config{
			RoundTrip:  func(string) time.Duration { return tt.roundTrip },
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
