package conn

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/server/observe/stats"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// socketPair returns both ends of a TCP connection.
func socketPair(t *testing.T) (local, remote *net.TCPConn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	c, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	other, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(); other.Close() })
	return other.(*net.TCPConn), c.(*net.TCPConn)
}

// Replies and messages arrive intact, and messages in order, even if slow clients force partial writes.
func TestPushWriter(t *testing.T) {
	const clients, replies = 100, 20
	messages := tier.Size(60, 400)
	var c PushWriter
	var outputs []*Writer
	var readers sync.WaitGroup
	for i := range clients {
		local, remote := socketPair(t)
		_ = local.SetWriteBuffer(4 << 10)
		_ = remote.SetReadBuffer(4 << 10)
		o := NewWriter(local, &c, &stats.Stats{}, func() *settings.OutputLimits { return &settings.OutputLimits{} })
		outputs = append(outputs, o)
		readers.Go(func() {
			r := bufio.NewReader(remote)
			next, answered := 0, 0
			for next < messages || answered < replies {
				if i%50 == 0 && next%100 == 0 {
					time.Sleep(10 * time.Millisecond)
				}
				line, err := r.ReadString('\n')
				switch {
				case err != nil:
					t.Errorf("client %d: %v after message %d", i, err, next)
					return
				case strings.HasPrefix(line, "+reply "):
					answered++
				case strings.HasPrefix(line, fmt.Sprintf("message %d ", next)):
					next++
				default:
					t.Errorf("client %d got %.40q, want message %d", i, line, next)
					return
				}
			}
		})
	}
	padding := strings.Repeat("x", 500) + "\n"
	var writers sync.WaitGroup
	writers.Go(func() {
		for k := range messages {
			m := []byte(fmt.Sprintf("message %d ", k) + padding)
			for _, o := range outputs {
				o.Push(m)
			}
		}
	})
	for i := range 10 { // sessions write their replies meanwhile
		writers.Go(func() {
			for range replies {
				for at := i; at < clients; at += 10 {
					outputs[at].Replies.Raw([]byte("+reply " + padding))
					if err := outputs[at].Flush(); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
	writers.Wait()
	readers.Wait()
	waitFor(t, "the end of the workers", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.head == len(c.queue) && c.workers == 0
	})
	for _, o := range outputs {
		waitFor(t, "free chunks", func() bool { return o.memory.Bytes() == 0 })
	}
}
