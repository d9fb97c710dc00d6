package server

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/server/settings"
)

// Texts recorded from redis-server 7.0.15.
func TestOutputLimits(t *testing.T) {
	c := newTestServer(t).dial()
	const (
		words  = "Wrong number of arguments in buffer limit configuration."
		class  = "Invalid client class specified in buffer limit configuration."
		number = "Error in hard, soft or soft_seconds setting in buffer limit configuration."
		first  = "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60"
		second = "normal 10485760 5242880 10 slave 268435456 67108864 60 pubsub 1 1 1"
		third  = "normal 10485760 5242880 10 slave 1000 1024 3 pubsub 1 1 1"
	)
	for _, tt := range []struct{ set, err, get string }{
		{"normal 0 0 0", "", first},
		{"normal 1 2", words, first},
		{"normal 10mb 5mb 10 pubsub 1 1 1", "", second},
		{"master 1 2 3", class, second},
		{"normal -1 0 0", number, second},
		{"normal 1 1 x", number, second},
		{"normal 1 1 -1", number, second},
		{"normal 1x 1 1", number, second},
		{"REPLICA 1k 1kb 3", "", third},
		{"", "", third},
		{"pubsub 0 0 0 normal 1 2", words, third},
		{"normal 5 5 5 normal 10485760 5242880 10", "", third},
	} {
		want := "+OK\r\n"
		if tt.err != "" {
			want = "-ERR CONFIG SET failed (possibly related to argument 'client-output-buffer-limit') - " + tt.err + "\r\n"
		}
		c.roundTrip(`CONFIG SET client-output-buffer-limit "`+tt.set+"\"\r\n", want)
		c.roundTrip("CONFIG GET client-output-buffer-limit\r\n", "*2\r\n"+bulk("client-output-buffer-limit")+bulk(tt.get))
	}
}

// logBuffer collects a server's log.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (n *logBuffer) Write(b []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.text.Write(b)
}

func (n *logBuffer) String() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.text.String()
}

// A reply above the hard limit closes the client's connection, as in Redis. The log gets
// Redis's line, which includes the client's line from CLIENT LIST.
func TestHardLimitOfReplies(t *testing.T) {
	var log logBuffer
	s := newTestServer(t, func(o *Options) {
		o.Logger = slog.New(slog.NewTextHandler(&log, nil))
		o.Settings.Output.Store(&settings.OutputLimits{Normal: settings.OutputLimit{Hard: 100_000}})
	})
	c := s.dial()
	c.roundTrip("SETRANGE k 90000 x\r\n", ":90001\r\n")
	c.roundTrip("STRLEN k\r\n", ":90001\r\n")
	c.send("GET k\r\n")
	c.expect("$90001\r\n" + strings.Repeat("\x00", 90000) + "x\r\n")
	c.send("SETRANGE k 100000 x\r\n")
	c.expect(":100001\r\n")
	c.send("GET k\r\n")
	c.expectEOF()
	if !strings.Contains(log.String(), cutOverLimit) || !strings.Contains(log.String(), "cmd=get") {
		t.Errorf("the log says %q", log.String())
	}
	if got := infoFields(t, s, "stats")["client_output_buffer_limit_disconnections"]; got != "1" {
		t.Errorf("INFO counts %s", got)
	}
}

// When memory is short, the server stops reading from a client that does not read its replies. CLIENT LIST shows what
// it holds for that client.
func TestUnreadPipelineIsBounded(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	s.shared.BufferBudget().SetLimit(12 << 20)
	c := s.dial()
	c.roundTrip("SETRANGE k 9999 x\r\n", ":10000\r\n")
	stuck := s.dial()
	_ = stuck.conn.(*net.TCPConn).SetReadBuffer(4096)
	pipeline := []byte(strings.Repeat("GET k\r\n", 1000))
	stuck.send(string(pipeline)) // its replies exceed the socket buffers
	sent := len(pipeline)
	_ = stuck.conn.SetWriteDeadline(time.Now().Add(2 * time.Second))
	for {
		n, err := stuck.conn.Write(pipeline)
		sent += n
		if err != nil {
			break // the send buffer is full
		}
		if sent > 64<<20 {
			t.Fatal("the server keeps reading although its replies are not read")
		}
	}
	until(t, "unsent replies", func() bool {
		one, ok := s.shared.Clients.Get(2)
		return ok && one.Buffers().Replies >= 64<<10
	})
	session, _ := s.shared.Clients.Get(2)
	b := session.Buffers()
	if b.Replies < 64<<10 || b.Total() > 8<<20 || b.Query == 0 {
		t.Errorf("after %d bytes the server holds %+v for the client", sent, b)
	}
	line := session.Describe()
	if !strings.Contains(line, " tot-mem=") || strings.Contains(line, " obl=0 ") || strings.Contains(line, " omem=0 ") || strings.Contains(line, " qbuf=0 ") {
		t.Errorf("CLIENT LIST says %s", line)
	}
	c.roundTrip("PING\r\n", "+PONG\r\n")
	stuck.conn.Close()
	until(t, "the end of the stuck client", func() bool { return s.shared.Clients.Len() == 1 })
}

// A command that exceeds client-query-buffer-limit closes the client's connection. That
// also holds for a command that is too large for the log and is dropped while it arrives.
func TestQueryLimit(t *testing.T) {
	var log logBuffer
	s := newTestServer(t, func(o *Options) {
		o.Logger = slog.New(slog.NewTextHandler(&log, nil))
		o.Settings.MaxQuery.Store(2 << 20)
	})
	value := strings.Repeat("x", 1<<20)
	c := s.dial()
	c.roundTrip("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1048576\r\n"+value+"\r\n", "+OK\r\n")
	c.roundTrip("STRLEN k\r\n", ":1048576\r\n")
	for _, announced := range []string{"$4000000\r\n", "$400000000\r\n"} { // the second is discarded while it arrives
		c := s.dial()
		c.send("*3\r\n$3\r\nSET\r\n$6\r\nsecret\r\n" + announced)
		go func() {
			for range 4 {
				if _, err := io.WriteString(c.conn, value); err != nil {
					return
				}
			}
		}()
		_ = c.conn.SetReadDeadline(time.Now().Add(waitLimit(c.t)))
		if n, err := io.Copy(io.Discard, c.conn); n > 0 || errors.Is(err, os.ErrDeadlineExceeded) { // it may be a reset
			t.Errorf("%q: %d bytes, %v", announced, n, err)
		}
	}
	if got := infoFields(t, s, "stats")["client_query_buffer_limit_disconnections"]; got != "2" {
		t.Errorf("INFO counts %s", got)
	}
	if text := log.String(); !strings.Contains(text, "Closing client that reached max query buffer length") || strings.Contains(text, "secret") {
		t.Errorf("the log says %q", text)
	}
}
