package session

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/stats"
)

func TestOutputPush(t *testing.T) {
	here, there := net.Pipe()
	defer there.Close()
	o := newOutput(here, &stats.Stats{}, atMost(100))
	o.hold()
	o.Push([]byte(">1\r\n+message\r\n"))
	o.w.Simple("subscribed")
	got := make(chan string)
	go func() {
		b, _ := io.ReadAll(there)
		got <- string(b)
	}()
	if err := o.flush(); err != nil {
		t.Fatal(err)
	}
	until(t, "the message", func() bool { return o.stats.BytesOut.Load() == 13+14 })
	here.Close()
	o.end()
	if g := <-got; g != "+subscribed\r\n>1\r\n+message\r\n" {
		t.Errorf("got %q", g)
	}
}

// atMost returns a hard limit for messages only.
func atMost(hard int64) func() *settings.OutputLimits {
	return func() *settings.OutputLimits { return &settings.OutputLimits{PubSub: settings.OutputLimit{Hard: hard}} }
}

// A client that does not read its messages is disconnected at the limit. Nobody waits for
// it.
func TestOutputLimit(t *testing.T) {
	here, there := net.Pipe()
	defer there.Close()
	o := newOutput(here, &stats.Stats{}, atMost(1000))
	for range 100 {
		o.Push(make([]byte, 100))
	}
	o.end()
	if err := o.failure(); err == nil {
		t.Error("not cut")
	}
	if _, n := o.waiting(); n > 1000 {
		t.Errorf("%d bytes wait", n)
	}
	if n := o.stats.OutputCuts.Load(); n != 1 {
		t.Errorf("%d clients were cut", n)
	}
}

// slowConn is a client's connection that accepts only room bytes. Further writes wait
// until the deadline.
type slowConn struct {
	net.Conn
	mu       sync.Mutex
	room     int
	deadline time.Time
	closed   bool
}

func (c *slowConn) SetWriteDeadline(at time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = at
	return nil
}

func (c *slowConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := min(len(b), c.room)
	c.room -= n
	if n < len(b) {
		return n, os.ErrDeadlineExceeded
	}
	return n, nil
}

func (c *slowConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	return nil
}

// Above the soft limit, a client has only the limit's number of seconds to get below it.
// Below the soft limit, it has as long as every other client.
func TestSoftLimitOfReplies(t *testing.T) {
	for _, tt := range []struct {
		name      string
		room      int
		wantWhy   string
		withinMax time.Duration
	}{
		{"stays above", 900, cutOverLimit, 2 * time.Second},
		{"comes below, and stops", 1001, cutStalled, writeTimeout},
		{"takes all", 2000, "", writeTimeout},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conn := &slowConn{room: tt.room}
				o := newOutput(conn, &stats.Stats{}, func() *settings.OutputLimits {
					return &settings.OutputLimits{Normal: settings.OutputLimit{Soft: 1000, Seconds: 2}}
				})
				why := ""
				o.onCut = func(text string) { why += text }
				for o.w.Mark() < 2000 {
					o.w.Raw([]byte("+"))
				}
				err := o.flush()
				if why != tt.wantWhy || errors.Is(err, errSlowClient) != (why != "") || conn.closed != (why != "") {
					t.Errorf("%q, %v, closed %v", why, err, conn.closed)
				}
				if left := time.Until(conn.deadline); left > tt.withinMax || left < tt.withinMax/2 {
					t.Errorf("the last deadline is %s from now", left)
				}
			})
		})
	}
}

// If messages stay above the soft limit for too long, the client is disconnected.
func TestSoftLimitOfMessages(t *testing.T) {
	here, there := net.Pipe() // nobody reads
	defer there.Close()
	limit := settings.OutputLimit{Soft: 100, Seconds: 1 << 40}
	o := newOutput(here, &stats.Stats{}, func() *settings.OutputLimits { return &settings.OutputLimits{PubSub: limit} })
	for range 10 {
		o.Push(make([]byte, 100))
	}
	if o.failure() != nil {
		t.Fatal("cut although there is time")
	}
	limit.Seconds = 0
	until(t, "the cut", func() bool {
		o.Push(make([]byte, 100))
		return o.failure() != nil
	})
	o.end()
}

// The time above the soft limit begins anew once the client has taken what waited.
func TestSoftLimitBeginsAnew(t *testing.T) {
	here, there := net.Pipe()
	defer there.Close()
	o := newOutput(here, &stats.Stats{}, func() *settings.OutputLimits {
		return &settings.OutputLimits{PubSub: settings.OutputLimit{Soft: 100, Seconds: 60}}
	})
	for range 3 {
		o.Push(make([]byte, 100))
		if _, err := io.ReadFull(there, make([]byte, 100)); err != nil {
			t.Fatal(err)
		}
		until(t, "the end of the write", func() bool { _, n := o.waiting(); return n == 0 })
		o.mu.Lock()
		o.soft = o.soft.Add(-time.Hour) // it was long ago
		o.mu.Unlock()
	}
	here.Close()
	o.end()
}

// until waits for a condition.
func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("waited in vain for " + what)
		}
	}
}
