package transport

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"
)

const kindInline Kind = 40 // responds with the request reversed

// asyncResult holds the arguments of a CallAsync callback.
type asyncResult struct {
	body []byte
	err  error
}

// callAsync calls CallAsync and waits for the callback. A second callback fails the test.
func callAsync(t *testing.T, n *Transport, id string, k Kind, req []byte) asyncResult {
	t.Helper()
	answers := make(chan asyncResult, 2)
	n.CallAsync(Request{id, k, req, hangTimeout}, func(body []byte, err error) { answers <- asyncResult{body, err} })
	select {
	case a := <-answers:
		t.Cleanup(func() {
			if len(answers) > 0 {
				t.Error("callback ran twice")
			}
		})
		return a
	case <-time.After(hangTimeout):
		t.Fatal("callback never ran")
		return asyncResult{}
	}
}

func TestCallAsync(t *testing.T) {
	_, n1, n2 := pair(t)
	n2.HandleInline(kindInline, func(req []byte) []byte {
		return []byte{req[2], req[1], req[0]}
	})
	for range 3 { // the first call dials
		if a := callAsync(t, n1, "node2", kindInline, []byte("abc")); a.err != nil || string(a.body) != "cba" {
			t.Errorf("got %q, %v", a.body, a.err)
		}
		if a := callAsync(t, n1, "node2", kindEcho, []byte("abc")); a.err != nil || string(a.body) != "abc" {
			t.Errorf("got %q, %v", a.body, a.err)
		}
		if a := callAsync(t, n1, "node2", kindError, nil); a.err == nil {
			t.Error("the handler's error was not reported")
		}
	}
	if got, err := n1.Call(callCtx(t), "node2", kindInline, []byte("xyz")); err != nil || string(got) != "zyx" {
		t.Errorf("inline kind via Call: %q, %v", got, err)
	}
	if a := callAsync(t, n1, "node9", kindInline, nil); !errors.Is(a.err, ErrUnknownPeer) || !errors.Is(a.err, ErrNotSent) {
		t.Errorf("unknown node: %v", a.err)
	}
	if a := callAsync(t, n1, "node2", kindEcho, make([]byte, MaxMessage+1)); !errors.Is(a.err, ErrTooLarge) {
		t.Errorf("too large: %v", a.err)
	}
	lost := make(chan error, 1)
	n1.CallAsync(Request{"node2", kindWait, nil, hangTimeout}, func(_ []byte, err error) { lost <- err })
	n2.Close()
	if err := <-lost; err == nil {
		t.Error("no error though the node is gone")
	}
	n1.Close()
	if a := callAsync(t, n1, "node2", kindEcho, nil); !errors.Is(a.err, ErrClosed) {
		t.Errorf("after Close: %v", a.err)
	}
}

// Frames arrive whole and in order whether put or run writes them, and put does not block on a slow
// reader.
func TestOutbox(t *testing.T) {
	for name, connect := range map[string]func(t *testing.T) (a, b net.Conn){"tcp": tcpPair, "no socket": pipePair} {
		t.Run(name, func(t *testing.T) {
			a, b := connect(t)
			o := newOutbox(a)
			if (o.direct != nil) != (name == "tcp") {
				t.Fatal("the connection does not support non-blocking writes")
			}
			var running sync.WaitGroup
			running.Go(func() { o.run(a, hangTimeout, func() {}) })
			defer running.Wait()
			defer o.close()
			const frames = 20_000 // more than the socket buffers hold
			body := bytes.Repeat([]byte("x"), 999)
			for i := range frames {
				if err := o.put(header{typ: frameRequest, id: uint64(i)}, body[:i%1000]); err != nil {
					t.Fatal(err)
				}
			}
			head := make([]byte, headerSize)
			for i := range frames {
				h, err := readHeader(b, head)
				if err != nil || h.id != uint64(i) || int(h.size) != i%1000 {
					t.Fatalf("frame %d: got number %d of %d bytes, %v", i, h.id, h.size, err)
				}
				if _, err := io.CopyN(io.Discard, b, int64(h.size)); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// Many goroutines call put while the peer reads.
func TestOutboxConcurrent(t *testing.T) {
	a, b := tcpPair(t)
	o := newOutbox(a)
	var running, putting sync.WaitGroup
	running.Go(func() { o.run(a, hangTimeout, func() {}) })
	const putters, each = 8, 3000
	for p := range putters {
		putting.Go(func() {
			for i := range each {
				body := binary.LittleEndian.AppendUint32(nil, uint32(i))
				if err := o.put(header{typ: frameRequest, id: uint64(p)}, body); err != nil {
					t.Error(err)
				}
			}
		})
	}
	var next [putters]uint32
	frame := make([]byte, headerSize+4)
	for range putters * each {
		if _, err := io.ReadFull(b, frame); err != nil {
			t.Fatal(err)
		}
		p := binary.LittleEndian.Uint64(frame[8:])
		if got := binary.LittleEndian.Uint32(frame[headerSize:]); got != next[p] {
			t.Fatalf("writer %d: got frame %d, want %d", p, got, next[p])
		}
		next[p]++
	}
	putting.Wait()
	o.close()
	running.Wait()
}

func tcpPair(t *testing.T) (a, b net.Conn) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if a, err = net.Dial("tcp", ln.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if b, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close(); b.Close() })
	return a, b
}

func pipePair(t *testing.T) (a, b net.Conn) {
	a, b = net.Pipe()
	t.Cleanup(func() { a.Close(); b.Close() })
	return a, b
}
