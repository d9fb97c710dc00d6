package verify

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
)

func TestFrozenNodeDoesNotHoldUpTheStream(t *testing.T) {
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	address := client.Address{}.At(frozen.Addr().String())
	start := time.Now()
	if _, err := client.DialTimeout(t.Context(), address, time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the login: got %v, want a timeout", err)
	}
	go func() { // freezes after the login
		for {
			conn, err := frozen.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			_, _ = conn.Write([]byte("+PONG\r\n"))
		}
	}()
	dial := func() (*client.Conn, error) { return client.Dial(t.Context(), address) }
	c := New(Config{Groups: []Dialer{dial}, GroupOf: func([]byte) int { return 0 }, Timeout: time.Millisecond, Printf: t.Logf})
	defer c.Close()
	c.batch = newBatch(0, []string{"a"})
	c.batch.values = make([]value, 1)

	if err := c.Step(Position{}, nil); err != nil || !errors.Is(c.failure, os.ErrDeadlineExceeded) {
		t.Fatalf("got %v and the failure %v, want nil and a timeout", err, c.failure)
	}
	if took := time.Since(start); took >= client.DefaultTimeout {
		t.Errorf("the login and the step took %s", took)
	}
	if got := c.Report().Pending; got != 1 {
		t.Errorf("pending keys: got %d, want 1", got)
	}
	if c.setTimeouts(); c.groups[0].timeout != 0 {
		t.Errorf("the retry has the timeout %s, want the default", c.groups[0].timeout)
	}
}
