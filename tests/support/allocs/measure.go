package allocs

import (
	"io"
	"net"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync"
	"time"
)

// Debug is the value of GODEBUG with which an auditing process must start. A concurrent collection would count the
// garbage that is allocated while it runs.
const Debug = "gcstoptheworld=1"

// allocated returns the total of f's allocations and of the growth of the stacks. It is a cheap bound on the peak.
func allocated(f func()) int64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int64(after.TotalAlloc-before.TotalAlloc) + max(int64(after.StackInuse)-int64(before.StackInuse), 0)
}

// peak returns the largest growth of the live heap and the stacks while f runs. total is what f allocates in all; peak
// uses it to space its collections evenly over the run. A busy machine can only make the result lower.
func peak(f func(), total int64) (bytes int64) {
	const steps, minPercent = 16, 10
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	live := func() int64 {
		metrics.Read(samples)
		return int64(samples[0].Value.Uint64() + samples[1].Value.Uint64())
	}
	runtime.GC() // a second collection empties the pools
	runtime.GC()
	base, done := live(), make(chan struct{})
	defer debug.SetGCPercent(debug.SetGCPercent(int(max(100*total/steps/base, minPercent))))
	go func() {
		defer close(done)
		f()
	}()
	for tick := time.Tick(100 * time.Microsecond); ; {
		select {
		case <-tick:
			bytes = max(bytes, live()-base)
		case <-done:
			return max(bytes, live()-base)
		}
	}
}

// A client is the server's end of a connection that sends one request, and discards the replies without allocating. It
// hangs up after a timeout, which ends a command that blocks.
type client struct {
	net.Conn // one end of an idle pipe, which provides deadlines
	request  *strings.Reader
	hangUp   *time.Timer

	mu    sync.Mutex
	reply []byte // the first bytes
}

func newClient(request string, timeout time.Duration) *client {
	near, far := net.Pipe()
	return &client{Conn: near, request: strings.NewReader(request), hangUp: time.AfterFunc(timeout, func() { far.Close() }), reply: make([]byte, 0, 80)}
}

func (c *client) Read(b []byte) (int, error) {
	if n, err := c.request.Read(b); err != io.EOF {
		return n, err
	}
	return c.Conn.Read(b)
}

func (c *client) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reply = append(c.reply, b[:min(len(b), cap(c.reply)-len(c.reply))]...)
	return len(b), nil
}

func (c *client) Close() error {
	c.hangUp.Stop()
	return c.Conn.Close()
}

// CanMeasure reports whether this process has started with Debug.
func CanMeasure() bool { return strings.Contains(os.Getenv("GODEBUG"), Debug) }
