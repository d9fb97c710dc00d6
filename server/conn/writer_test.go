package conn

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/server/observe/stats"
	"github.com/raftkv/raftkv/server/settings"
)

func TestWriterPush(t *testing.T) {
	local, remote := net.Pipe()
	defer remote.Close()
	o := NewWriter(local, nil, &stats.Stats{}, pushLimit(100))
	o.HoldPushes()
	o.Push([]byte(">1\r\n+message\r\n"))
	o.Replies.Simple("subscribed")
	got := make(chan string)
	go func() {
		b, _ := io.ReadAll(remote)
		got <- string(b)
	}()
	if err := o.Flush(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the message", func() bool { return o.stats.BytesOut.Load() == 13+14 })
	local.Close()
	if g := <-got; g != "+subscribed\r\n>1\r\n+message\r\n" {
		t.Errorf("got %q", g)
	}
}

func TestSubscriberWithoutMemoryCountsAsEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local, remote := net.Pipe()
		defer remote.Close()
		var budget BufferMemory
		budget.limit.Store(1 << 20)
		budget.used.Store(3 << 20)
		budget.buffers.Store(3)
		o := NewWriter(local, nil, &stats.Stats{}, noLimits)
		o.SetBudget(&budget)
		o.Push(make([]byte, 1<<20))
		synctest.Wait()
		if evicted, overLimit := o.stats.EvictedClients.Load(), o.stats.OutputDisconnects.Load(); evicted != 1 || overLimit != 0 {
			t.Errorf("counted %d evicted clients and %d over their limit, want 1 and 0", evicted, overLimit)
		}
	})
}

// A new message must not overtake those that wait in the reply buffer.
func TestMovePushesKeepsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local, remote := net.Pipe()
		defer remote.Close()
		got := make(chan []byte)
		go func() {
			b, _ := io.ReadAll(remote)
			got <- b
		}()
		o := NewWriter(local, nil, &stats.Stats{}, pushLimit(100))
		o.PausePushes() // keeps the first message queued
		o.Push([]byte("+1\r\n"))
		o.MovePushes(o.Replies)
		o.ResumePushes()
		o.Push([]byte("+2\r\n"))
		synctest.Wait()
		if err := o.Flush(); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		local.Close()
		if g, want := string(<-got), "+1\r\n+2\r\n"; g != want {
			t.Errorf("got %q, want %q", g, want)
		}
	})
}

// pushLimit returns a hard limit for messages only.
func pushLimit(hard int64) func() *settings.OutputLimits {
	return func() *settings.OutputLimits { return &settings.OutputLimits{PubSub: settings.OutputLimit{Hard: hard}} }
}

// A client that does not read its messages is disconnected at the limit, and Push never blocks.
func TestWriterLimit(t *testing.T) {
	local, remote := net.Pipe()
	defer remote.Close()
	o := NewWriter(local, nil, &stats.Stats{}, pushLimit(1000))
	for range 100 {
		o.Push(make([]byte, 100))
	}
	waitFor(t, "the disconnect", func() bool { return o.Err() != nil })
	if _, n := o.Pending(); n > 1000 {
		t.Errorf("%d bytes pending", n)
	}
	if n := o.stats.OutputDisconnects.Load(); n != 1 {
		t.Errorf("%d clients disconnected", n)
	}
}

// If messages stay above the soft limit for too long, the client is disconnected.
func TestSoftLimitOfMessages(t *testing.T) {
	local, remote := net.Pipe() // nobody reads
	defer remote.Close()
	var limits atomic.Pointer[settings.OutputLimits] // the Writer reads it in the background
	limits.Store(&settings.OutputLimits{PubSub: settings.OutputLimit{Soft: 100, Seconds: 1 << 40}})
	o := NewWriter(local, nil, &stats.Stats{}, limits.Load)
	for range 10 {
		o.Push(make([]byte, 100))
	}
	if o.Err() != nil {
		t.Fatal("disconnected before the soft limit expired")
	}
	limits.Store(&settings.OutputLimits{PubSub: settings.OutputLimit{Soft: 100}})
	waitFor(t, "the disconnect", func() bool {
		o.Push(make([]byte, 100))
		return o.Err() != nil
	})
}

// The soft limit timer restarts once the client has caught up.
func TestSoftLimitRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local, remote := net.Pipe()
		defer remote.Close()
		o := NewWriter(local, nil, &stats.Stats{}, func() *settings.OutputLimits {
			return &settings.OutputLimits{PubSub: settings.OutputLimit{Soft: 100, Seconds: 60}}
		})
		for range 3 {
			o.Push(make([]byte, 100))
			time.Sleep(50 * time.Second)
			if _, err := io.ReadFull(remote, make([]byte, 100)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
	})
}

// waitFor polls until ok returns true.
func waitFor(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for " + what)
		}
	}
}
