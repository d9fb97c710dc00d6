package transport

import (
	"bytes"
	"errors"
	"syscall"
	"testing"
)

// Both sides of a feed can send at any time, and messages arrive whole and in order.
func TestFeed(t *testing.T) {
	b := newBook()
	a, c := start(t, b, Identity{"a", "X"}, ""), start(t, b, Identity{"c", "X"}, "")
	c.HandleFeeds(Messages, func(f *Feed) {
		for {
			code, body, err := f.Receive()
			if err != nil || f.Send(code+1, append([]byte(f.ID()), body...)) != nil {
				return
			}
		}
	})
	f, err := a.OpenFeed(callCtx(t), "c", Messages)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	sizes := []int{0, 1, 100, maxReusedBody, maxReusedBody + 1, 3 << 20, 5}
	for i, n := range sizes {
		if err := f.Send(uint8(i), bytes.Repeat([]byte{byte(i)}, n)); err != nil {
			t.Fatal(err)
		}
	}
	for i, n := range sizes {
		code, body, err := f.Receive()
		if err != nil || code != uint8(i+1) || !bytes.Equal(body, append([]byte("a"), bytes.Repeat([]byte{byte(i)}, n)...)) {
			t.Fatalf("message %d: code %d, %d bytes, %v", i, code, len(body), err)
		}
	}
	if f.ID() != "c" {
		t.Errorf("the other side is %q", f.ID())
	}
	c.Close()
	if _, _, err := f.Receive(); err == nil {
		t.Error("the feed did not end")
	}
	if _, err := a.OpenFeed(callCtx(t), "c", Messages); err == nil {
		t.Error("opened a feed to a stopped node")
	}
}

// A feed of messages accepts any backlog, and reports its size.
func TestFeedReportsItsQueue(t *testing.T) {
	b := newBook()
	a, c := start(t, b, Identity{"a", "X"}, ""), start(t, b, Identity{"c", "X"}, "")
	const messages = maxQueued>>20 + 32
	read := make(chan struct{})
	c.HandleFeeds(Messages, func(f *Feed) {
		<-read
		for range messages {
			_, _, _ = f.Receive()
		}
	})
	f, err := a.OpenFeed(callCtx(t), "c", Messages)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	body := make([]byte, 1<<20)
	for i := 0; i < messages && err == nil; i++ {
		err = f.Send(1, body)
	}
	queued, progress := f.Queued(), f.Progress()
	close(read)
	if err != nil || queued <= maxQueued {
		t.Fatalf("%d bytes are queued (%v), want more than %d", queued, err, maxQueued)
	}
	_, _, _ = f.Receive() // returns when the peer has read everything
	if f.Queued() > queued/2 || f.Progress() == progress {
		t.Errorf("%d of %d bytes are still queued, and the progress went from %d to %d", f.Queued(), queued, progress, f.Progress())
	}
}

// Aborting a feed discards its buffered data.
func TestAbortedFeed(t *testing.T) {
	b := newBook()
	a, c := start(t, b, Identity{"a", "X"}, ""), start(t, b, Identity{"c", "X"}, "")
	begun, ended := make(chan bool), make(chan error, 1)
	c.HandleFeeds(Messages, func(f *Feed) {
		_, _, err := f.Receive()
		begun <- err == nil
		_, _, err = f.Receive()
		ended <- err
	})
	f, err := a.OpenFeed(callCtx(t), "c", Messages)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Send(1, nil); err != nil || !<-begun {
		t.Fatal("the feed does not work", err)
	}
	f.Abort()
	if err := <-ended; !errors.Is(err, syscall.ECONNRESET) { // after a graceful close the kernel would keep sending
		t.Errorf("the feed ended with %v, want a reset", err)
	}
	if err := f.Send(1, nil); err == nil {
		t.Error("an aborted feed accepted a message")
	}
}

// A node without a feed handler closes incoming feeds.
func TestFeedWithoutHandler(t *testing.T) {
	b := newBook()
	a := start(t, b, Identity{"a", "X"}, "")
	start(t, b, Identity{"c", "X"}, "")
	f, err := a.OpenFeed(callCtx(t), "c", Messages)
	if err == nil {
		defer f.Close()
		_, _, err = f.Receive()
	}
	if err == nil {
		t.Error("a feed without a handler stayed open")
	}
}
