package attack

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// Key is the key that the Bystander writes and reads.
const Key = "other"

// Bystander is a well-behaved client. It writes and reads Key sequentially and checks each reply
// byte for byte.
type Bystander struct {
	tb     testing.TB
	conn   *respclient.Conn
	ended  chan struct{}
	ending chan struct{}
	end    func() // idempotent

	mu    sync.Mutex
	waits []time.Duration // guarded by mu
}

// A Load describes what a Bystander sends.
type Load struct {
	// OnlyReads makes it write once and then only read, for tests in which writes are refused.
	OnlyReads bool
	// Dense makes it send enough commands for a percentile of their latencies.
	Dense bool
}

// StartBystander runs a Bystander until the test ends. conn must already be authenticated and may use TLS.
func StartBystander(tb testing.TB, conn net.Conn, load Load) *Bystander {
	tb.Helper()
	o := &Bystander{tb: tb, conn: respclient.New(conn, proc.Timeout), ended: make(chan struct{}), ending: make(chan struct{})}
	if err := o.conn.RoundTrip("SET "+Key+" 12345678\r\n", "+OK\r\n"); err != nil {
		tb.Fatal(err)
	}
	o.end = sync.OnceFunc(func() { close(o.ending) })
	tb.Cleanup(func() { // runs before conn is closed
		o.end()
		<-o.ended
	})
	go o.run(load)
	return o
}

func (o *Bystander) run(load Load) {
	defer close(o.ended)
	reads, pause := load.OnlyReads, 25*time.Millisecond
	if load.Dense {
		pause = 2 * time.Millisecond
	}
	for i := 0; ; i++ {
		select {
		case <-o.ending:
			return
		case <-time.After(pause):
		}
		value, first, want := fmt.Sprintf("%08d", i), "GET "+Key+"\r\n", "$8\r\n12345678\r\n"
		begin := time.Now()
		if !reads {
			first, want = "SET "+Key+" "+value+"\r\n", "+OK\r\n"
		}
		err := o.conn.RoundTrip(first, want)
		wrote := time.Now()
		if err == nil && !reads {
			want = "$8\r\n" + value + "\r\n"
		}
		if err == nil {
			err = o.conn.RoundTrip("GET "+Key+"\r\n", want)
		}
		if err != nil {
			o.tb.Errorf("bystander client: %v", err)
			return
		}
		o.mu.Lock()
		o.waits = append(o.waits, wrote.Sub(begin), time.Since(wrote))
		o.mu.Unlock()
	}
}

// Replies returns the number of replies so far.
func (o *Bystander) Replies() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.waits)
}

// AtLeast waits for at least n replies.
func (o *Bystander) AtLeast(tb testing.TB, n int) {
	tb.Helper()
	proc.Eventually(tb, proc.Timeout, "bystander replies", func() error {
		select {
		case <-o.ended:
			tb.Fatal("bystander client stopped")
		default:
		}
		if got := o.Replies(); got < n {
			return fmt.Errorf("%d of %d", got, n)
		}
		return nil
	})
}

// Stop stops the Bystander.
func (o *Bystander) Stop() {
	o.end()
	<-o.ended
}

// Latencies returns the sorted command latencies.
func (o *Bystander) Latencies() []time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Sorted(slices.Values(o.waits))
}
