package tracking

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/permission"
)

// conn records pushed messages.
type conn struct {
	id  int64
	got []string
}

func (c *conn) Permissions() *permission.Permissions { return nil }

func (c *conn) ID() int64        { return c.id }
func (c *conn) PushProto() int   { return 3 }
func (c *conn) Subscribed() bool { return false }
func (c *conn) AwaitPushes()     {}
func (c *conn) Push(m []byte) {
	words := strings.Split(strings.TrimSuffix(string(m), "\r\n"), "\r\n")
	c.got = append(c.got, words[len(words)-1])
}

// newTable returns a Table whose barriers always succeed, and a function that reports changes to
// it.
func newTable() (table *Table, notify func([]fsm.Event)) {
	var listener func([]fsm.Event)
	table = New(Options{
		Listen:  func(fn func([]fsm.Event)) func() { listener = fn; return func() {} },
		Barrier: func(context.Context) error { return nil },
		MaxKeys: func() int64 { return 0 },
	})
	return table, func(events []fsm.Event) { listener(events) }
}

// end finishes a batch as a session does, and writes its messages to the connection.
func end(table *Table, c *Client) {
	for _, m := range table.Applied(c) {
		c.conn.Push(m.Data)
	}
	for _, m := range table.End(c) {
		c.conn.Push(m)
	}
}

// The resend queue is bounded, since a client may be blocked for days.
func TestManyChangesWhileReading(t *testing.T) { synctest.Test(t, testManyChangesWhileReading) }

func testManyChangesWhileReading(t *testing.T) {
	table, _ := newTable()
	c := &conn{id: 7}
	client := table.Enable(nil, c, Mode{Broadcast: true})
	defer table.Disable(client)
	long := strings.Repeat("k", 1<<20)
	table.Begin(client, []Read{{Key: []byte(long), Position: 1}})
	for range 10 {
		table.inbox.add([]fsm.Event{{Kind: fsm.Changed, Key: []byte(long)}})
		table.Sync()
	}
	kept := 0
	for _, message := range client.batch.trailer {
		kept += len(message)
	}
	if kept > maxDeferredBytes {
		t.Errorf("%d bytes are kept", kept)
	}
	c.got = nil
	end(table, client)
	if !slices.Contains(c.got, "_") {
		t.Error("the client's cache was not flushed")
	}
}

// A key that changes during a read is invalidated twice: immediately for the cached value, and
// after the reply for the value in flight.
func TestChangeWhileReading(t *testing.T) { synctest.Test(t, testChangeWhileReading) }

func testChangeWhileReading(t *testing.T) {
	table, notify := newTable()
	changed := func(by int64, key string) {
		notify([]fsm.Event{{Kind: fsm.Changed, Key: []byte(key), Client: by}})
		table.Sync()
	}
	for _, mode := range []Mode{{}, {Broadcast: true}} {
		c := &conn{id: 7}
		client := table.Enable(nil, c, mode)
		want := func(what string, keys ...string) {
			t.Helper()
			table.drainMu.Lock() // wait for deliver
			defer table.drainMu.Unlock()
			if !slices.Equal(c.got, keys) {
				t.Errorf("%+v: %s: got %q, want %q", mode, what, c.got, keys)
			}
			c.got = nil
		}
		table.Begin(client, []Read{{Key: []byte("old"), Position: 1}})
		end(table, client)
		table.Begin(client, []Read{{Key: []byte("k"), Position: 1}})
		changed(1, "k")
		changed(1, "old")
		want("before the reply", "k", "old")
		end(table, client)
		want("after the reply", "k")

		table.Begin(client, []Read{{Key: []byte("k"), Position: 1}})
		changed(7, "k")
		want("its own change, before the reply")
		end(table, client)
		want("its own change, after the reply", "k")
		table.Disable(client)
	}

	// With REDIRECT the key stays tracked, because the reply may carry the new value.
	messages := &conn{id: 8}
	table.Find = func(int64) (Conn, bool) { return messages, true }
	client := table.Enable(nil, &conn{id: 7}, Mode{Redirect: 8})
	defer table.Disable(client)
	table.Begin(client, []Read{{Key: []byte("k"), Position: 1}})
	changed(1, "k")
	end(table, client)
	changed(1, "k")
	table.drainMu.Lock()
	defer table.drainMu.Unlock()
	if !slices.Equal(messages.got, []string{"k", "k"}) {
		t.Errorf("another connection received %q, want k twice", messages.got)
	}
}

// Keys read by a script are invalidated after the reply too, even if the inbox overflowed.
func TestChangeAfterScriptHasRead(t *testing.T) { synctest.Test(t, testChangeAfterScriptHasRead) }

func testChangeAfterScriptHasRead(t *testing.T) {
	for _, tt := range []struct{ name, changed, want string }{
		{"the key changes", "k", "k"},
		{"the inbox is full", strings.Repeat("k", maxQueuedBytes), "_"},
	} {
		table, notify := newTable()
		c := &conn{id: 7}
		client := table.Enable(nil, c, Mode{})
		table.Begin(client, nil)
		table.drainMu.Lock() // suspend event handling
		table.ScriptRead(client, []byte("k"))
		notify([]fsm.Event{{Kind: fsm.Changed, Key: []byte(tt.changed)}, {Kind: fsm.Changed, Key: []byte("other")}})
		table.drainMu.Unlock()
		table.Sync()
		end(table, client)
		if want := []string{tt.want, tt.want}; !slices.Equal(c.got, want) {
			t.Errorf("%s: got %q, want %q", tt.name, c.got, want)
		}
		table.Disable(client)
	}
}

// While the invalidation for a client's own write waits for its reply, another client's write to the
// same key must not go unannounced.
func TestChangeAfterOwnChange(t *testing.T) { synctest.Test(t, testChangeAfterOwnChange) }

func testChangeAfterOwnChange(t *testing.T) {
	for _, tt := range []struct {
		own  fsm.Event
		want string
	}{
		{fsm.Event{Kind: fsm.Changed, Key: []byte("k"), Client: 7, Position: 1}, "k"},
		{fsm.Event{Kind: fsm.Flushed, Client: 7, Position: 1}, "_"},
	} {
		table, notify := newTable()
		c := &conn{id: 7}
		client := table.Enable(nil, c, Mode{})
		table.Begin(client, []Read{{Key: []byte("k"), Position: 1}})
		end(table, client)
		table.Begin(client, nil)
		notify([]fsm.Event{tt.own, {Kind: fsm.Changed, Key: []byte("k"), Client: 1}})
		table.Sync()
		if want := []string{tt.want}; !slices.Equal(c.got, want) {
			t.Errorf("before the reply: got %q, want %q", c.got, want)
		}
		end(table, client)
		if got := table.Stats(); got != (Stats{Clients: 1}) {
			t.Errorf("afterwards: got %+v, want no keys", got)
		}
		table.Disable(client)
	}
}
