package respclient

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// replying returns a client whose server sends replies in one write and then disconnects.
func replying(t *testing.T, replies string) *Conn {
	here, there := net.Pipe()
	t.Cleanup(func() { here.Close() })
	go func() {
		_, _ = io.WriteString(there, replies)
		there.Close()
	}()
	return New(here, time.Minute)
}

func TestReadsContinueEachOther(t *testing.T) {
	const push = ">2\r\n$-1\r\n%1\r\n$2\r\n\r\n\r\n*-1\r\n"
	c := replying(t, "+OK\r\nabc-ERR no\r\n"+push+":1\r\nrest")
	if err := c.Expect("+OK\r\n"); err != nil {
		t.Error(err)
	}
	if got, err := c.ReadUntil("bc"); got != "abc" || c.Buffered() > 0 {
		t.Errorf("ReadUntil: got %q, %v, and read %d bytes ahead", got, err, c.Buffered())
	}
	if v, err := c.Receive(); err != nil || v.Err() == nil {
		t.Errorf("Receive: got %v, %v, want an error reply", v, err)
	}
	if got, err := c.ReceiveRaw(); string(got) != push {
		t.Errorf("ReceiveRaw: got %q, %v", got, err)
	}
	if c.Expect(":2\r\n") == nil {
		t.Error("Expect accepted another reply")
	}
	if got, err := c.ReadAll(); got != "rest" || err != nil {
		t.Errorf("ReadAll: got %q, %v", got, err)
	}
}

func TestTimeout(t *testing.T) {
	here, there := net.Pipe()
	defer there.Close()
	c := New(here, time.Millisecond)
	if _, err := c.Receive(); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("Receive: got %v, want a timeout", err)
	}
	if err := c.Send(Encode("PING")); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("Send: got %v, want a timeout", err)
	}
}
