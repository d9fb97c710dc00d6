package tracking

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/fsm"
)

// received returns the invalidations that c has received since the last call.
func (t *Table) received(c *conn) []string {
	t.drainMu.Lock()
	defer t.drainMu.Unlock()
	got := c.got
	c.got = nil
	return got
}

// Slow checks cause no flush as long as they succeed. Once they fail, the flush comes within the
// bound, measured from the start of the last successful check.
func TestStalenessWithSlowChecks(t *testing.T) {
	for _, takes := range []time.Duration{0, 300 * time.Millisecond, 600 * time.Millisecond} {
		t.Run(takes.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var cut atomic.Bool
				var lastBegan atomic.Int64 // Unix nanoseconds
				table := New(Options{
					Listen: func(func([]fsm.Event)) func() { return func() {} },
					Barrier: func(ctx context.Context) error {
						began := time.Now()
						select {
						case <-time.After(takes):
						case <-ctx.Done():
							return ctx.Err()
						}
						if cut.Load() {
							return errors.New("no majority")
						}
						lastBegan.Store(began.UnixNano())
						return nil
					},
					MaxKeys: func() int64 { return 0 },
				})
				c := &conn{id: 7}
				client := table.Enable(nil, c, Mode{})
				read := func() {
					table.Begin(client, []Read{{Key: []byte("k"), Position: 1}})
					table.End(client)
				}
				read()
				time.Sleep(10 * time.Second)
				synctest.Wait()
				if got := table.received(c); len(got) > 0 {
					t.Fatalf("the client received %q", got)
				}
				cut.Store(true)
				for len(table.received(c)) == 0 {
					time.Sleep(10 * time.Millisecond)
					synctest.Wait()
				}
				if after := time.Since(time.Unix(0, lastBegan.Load())); after > MaxStaleness || after < StaleTimeout {
					t.Errorf("that took %v after the last check that succeeded began", after)
				}
				read() // may cache a stale value
				time.Sleep(time.Second)
				synctest.Wait()
				if got := table.received(c); !slices.Equal(got, []string{"_"}) {
					t.Errorf("after another read the client received %q", got)
				}
				table.Leave(client)
			})
		})
	}
}

// The invalidation for a client's own write is sent before its next commands run, since their
// replies may be delayed.
func TestOwnChangeComesBeforeTheNextReplies(t *testing.T) {
	synctest.Test(t, testOwnChangeComesBeforeTheNextReplies)
}

func testOwnChangeComesBeforeTheNextReplies(t *testing.T) {
	table, notify := newTable()
	c := &conn{id: 7}
	client := table.Enable(nil, c, Mode{})
	defer table.Leave(client)
	for i := range 100 { // races with deliver
		key := fmt.Appendf(nil, "k%d", i)
		table.Begin(client, []Read{{Key: key, Position: 1}})
		table.End(client)
		notify([]fsm.Event{{Kind: fsm.Changed, Key: key, Client: 7}})
		table.Begin(client, nil)
		if got := table.received(c); !slices.Equal(got, []string{string(key)}) {
			t.Errorf("when the next command begins, the client received %q, want %q", got, key)
		}
		table.End(client)
	}
}

// Clients receive invalidations only for their prefixes, and with NOLOOP not for their own changes.
func TestPrefixes(t *testing.T) { synctest.Test(t, testPrefixes) }

func testPrefixes(t *testing.T) {
	table, notify := newTable()
	modes := []Mode{{Prefixes: []string{"user:", "x"}}, {Prefixes: []string{"user:1"}}, {}, {Prefixes: []string{"user:"}, NoLoop: true}}
	var conns []*conn
	var clients []*Client
	for i, m := range modes {
		m.Broadcast = true
		conns = append(conns, &conn{id: int64(i + 1)})
		clients = append(clients, table.Enable(nil, conns[i], m))
	}
	changed := func(by int64, keys ...string) {
		var events []fsm.Event
		for _, k := range keys {
			events = append(events, fsm.Event{Kind: fsm.Changed, Key: []byte(k), Client: by})
		}
		notify(events)
		table.Sync()
	}
	want := func(what string, each ...[]string) {
		t.Helper()
		for i, c := range conns {
			if got := table.received(c); !slices.Equal(got, each[i]) {
				t.Errorf("%s: client %d received %q, want %q", what, i+1, got, each[i])
			}
		}
	}
	changed(9, "user:17")
	want("a key", []string{"user:17"}, []string{"user:17"}, []string{"user:17"}, []string{"user:17"})
	changed(4, "user:2")
	want("client 4's own key", []string{"user:2"}, nil, []string{"user:2"}, nil)
	changed(9, "use", "")
	want("short keys", nil, nil, []string{"use"}, nil) // the last line of the message
	table.Disable(clients[0])
	changed(9, "user:3")
	want("without client 1", nil, nil, []string{"user:3"}, []string{"user:3"})
	for _, c := range clients {
		table.Leave(c)
	}
	if table.prefixes.Len()+len(table.prefixes.lengths) > 0 {
		t.Error("prefixes remain without subscribers")
	}
}
