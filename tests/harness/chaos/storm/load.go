//go:build linux

package storm

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/tests/support/respclient"
)

const (
	lateReadDelay = 300 * time.Millisecond
	retryDelay    = 100 * time.Millisecond
	maxRetries    = 8 // of a refused write, after which the cluster counts as full
)

// A load is the clients of one phase. They share one pass over the keys, and discard the replies.
type load struct {
	*phase
	dial     func(context.Context) (net.Conn, error)
	keys     int // the number of keys to use, a multiple of len(tags)
	requests []template

	next, done atomic.Int64 // the batches that clients have taken and finished; a batch is depth keys with one tag
	received   atomic.Int64 // bytes

	mu       sync.Mutex
	outcomes map[string]int // guarded by mu; the number of requests by their first error, or "ok"
}

// run runs the clients until they have finished all batches or ctx is done.
func (l *load) run(ctx context.Context) {
	batches := (l.keys/len(tags) + l.depth - 1) / l.depth * len(tags)
	if !l.fills {
		batches = max(batches, 4*l.clients)
	}
	var connected, finished sync.WaitGroup
	connected.Add(l.clients)
	for range l.clients {
		finished.Go(func() {
			c, err := l.connect(ctx)
			connected.Done()
			if err != nil {
				l.count("no connection")
				return
			}
			defer c.Close()
			defer context.AfterFunc(ctx, func() { c.Close() })()
			connected.Wait()
			for {
				if batch := int(l.next.Add(1)) - 1; batch >= batches || !l.send(ctx, c, batch) {
					return
				}
				l.done.Add(1)
			}
		})
	}
	finished.Wait()
}

// writtenKeys returns about how many keys a load that fills has written, as a multiple of len(tags).
func (l *load) writtenKeys() int { return min(l.keys, int(l.done.Load())/len(tags)*len(tags)*l.depth) }

func (l *load) connect(ctx context.Context) (*client, error) {
	conn, err := l.dial(ctx)
	if err != nil {
		return nil, err
	}
	c := &client{Conn: conn, received: &l.received, isHTTP: l.route == toHTTP, late: l.readsLate}
	c.in, c.out = bufio.NewReaderSize(c, 64*kib), bufio.NewWriterSize(conn, 64*kib)
	if l.password != "" && !c.isHTTP {
		c.out.WriteString(respclient.Encode("AUTH", l.password))
		c.pending++
	}
	if l.route == toReplica {
		c.out.WriteString(respclient.Encode("READONLY")) // sent with the first request
		c.pending++
	}
	return c, nil
}

// send runs the requests of one batch, and reports whether the client continues.
func (l *load) send(ctx context.Context, c *client, batch int) bool {
	first := batch/len(tags)*l.depth*len(tags) + batch%len(tags)
	key := func(i int) string { return l.data.key((first + i*len(tags)) % l.keys) }
	for _, t := range l.requests {
		for retries := 0; ; retries++ {
			outcome, err := c.roundTrip(&t, key)
			if err != nil && outcome == succeeded {
				if outcome = "disconnected"; ctx.Err() != nil {
					outcome = "abandoned"
				}
			}
			if l.count(outcome); err != nil || retries == maxRetries {
				return false
			}
			if !l.fills || outcome == succeeded {
				break
			}
			time.Sleep(retryDelay)
		}
	}
	return true
}

func (l *load) count(outcome string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outcomes[outcome]++
}

// summary lists the most frequent outcomes of the requests.
func (l *load) summary() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	names := slices.SortedFunc(maps.Keys(l.outcomes), func(a, b string) int { return l.outcomes[b] - l.outcomes[a] })
	names = names[:min(len(names), 4)]
	for i, name := range names {
		names[i] = fmt.Sprint(l.outcomes[name], " ", name)
	}
	return fmt.Sprintf("%s; %d MiB of replies", strings.Join(names, ", "), l.received.Load()/mib)
}

// succeeded is the outcome of a request without an error reply.
const succeeded = "ok"

// A client is one connection of a load.
type client struct {
	net.Conn
	in           *bufio.Reader
	out          *bufio.Writer
	received     *atomic.Int64
	isHTTP, late bool
	pending      int // RESP values that are still to be read
}

func (c *client) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(int64(n))
	return n, err
}

// roundTrip sends a request while it reads the replies. It returns the start of the first error reply, or succeeded.
func (c *client) roundTrip(t *template, key func(int) string) (outcome string, err error) {
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() { _ = t.write(c.out, key) }) // if the write fails, the read below fails too
	if c.late {
		c.late = false
		time.Sleep(lateReadDelay)
	}
	if c.isHTTP {
		return c.discardResponse()
	}
	c.pending += t.replies
	return c.discardReplies()
}

func (c *client) discardResponse() (outcome string, err error) {
	res, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return succeeded, err
	}
	defer res.Body.Close()
	if outcome = succeeded; res.StatusCode != http.StatusOK {
		outcome = strconv.Quote(res.Status)
	}
	_, err = io.Copy(io.Discard, res.Body)
	return outcome, err
}

func (c *client) discardReplies() (outcome string, err error) {
	for outcome = succeeded; c.pending > 0 && err == nil; c.pending-- {
		var line []byte
		if line, err = c.in.ReadBytes('\n'); err != nil {
			break
		}
		switch text := bytes.TrimSpace(line[1:]); line[0] {
		case '-':
			if outcome == succeeded {
				outcome = fmt.Sprintf("%.44q", text)
			}
		case '*':
			n, _ := strconv.Atoi(string(text))
			c.pending += max(n, 0)
		case '$':
			if n, _ := strconv.Atoi(string(text)); n >= 0 {
				_, err = c.in.Discard(n + 2)
			}
		}
	}
	return outcome, err
}
