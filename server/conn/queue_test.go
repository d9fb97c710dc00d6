package conn

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/observe/stats"
	"github.com/raftkv/raftkv/server/settings"
)

// fullPipe is a connection whose socket buffer is always full: only a write that waits gets through.
type fullPipe struct{ net.Conn }

func (fullPipe) TryWrite([]byte) (int, bool) { return 0, false }

func (c fullPipe) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	return c.Conn.Write(b)
}

// slowClient is a Writer and the client's end of its connection. It must be used inside a synctest bubble.
type slowClient struct {
	*Writer
	remote  net.Conn
	reasons chan string
}

func newSlowClient(t *testing.T, budget *BufferMemory, normal settings.OutputLimit) *slowClient {
	local, remote := net.Pipe()
	limits := &settings.OutputLimits{Normal: normal}
	c := &slowClient{remote: remote, reasons: make(chan string, 1)}
	c.Writer = NewWriter(fullPipe{local}, nil, &stats.Stats{}, func() *settings.OutputLimits { return limits })
	c.OnSlowClient = func(reason string) { c.reasons <- reason }
	c.SetBudget(budget)
	t.Cleanup(func() {
		local.Close()
		c.Close()
	})
	return c
}

// produce writes n bytes of replies in the background.
func (c *slowClient) produce(n int) <-chan error {
	done := make(chan error, 1)
	go func() {
		var err error
		for ; n > 0 && err == nil; n -= min(n, FlushSize) {
			c.Replies.Raw(make([]byte, min(n, FlushSize)))
			err = c.Flush()
		}
		done <- err
	}()
	return done
}

func (c *slowClient) queued() int {
	replies, _ := c.Pending()
	return replies
}

func newBudget(t *testing.T, limit int64) *BufferMemory {
	b := &BufferMemory{Largest: func() int64 { return 0 }, Shed: func(int64) { t.Error("the queues have exceeded the budget") }}
	b.SetLimit(limit)
	return b
}

// The commands of a client that does not read go on, and the client may read their replies whenever it likes.
func TestQueueHasNoTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 8 << 20
		budget := newBudget(t, 100<<20)
		c := newSlowClient(t, budget, settings.OutputLimit{})
		if err := <-c.produce(size); err != nil {
			t.Fatal(err)
		}
		if used := budget.Used(); used < size || used > size+2*maxChunk {
			t.Errorf("%d bytes are charged for %d bytes of replies", used, size)
		}
		time.Sleep(24 * time.Hour)
		if _, err := io.CopyN(io.Discard, c.remote, size); err != nil {
			t.Fatal(err)
		}
		if synctest.Wait(); c.Memory() != 0 || budget.Used() != 0 {
			t.Errorf("an empty queue holds %d bytes, and %d are charged", c.Memory(), budget.Used())
		}
	})
}

// A client that keeps reading paces the server, and stays below its limit.
func TestQueueOfAReaderStaysShort(t *testing.T) {
	for _, limit := range []int64{0, 512 << 10} {
		synctest.Test(t, func(t *testing.T) {
			const size = 20 << 20
			c := newSlowClient(t, nil, settings.OutputLimit{Hard: limit})
			done := c.produce(size)
			for read := 0; read < size; read += maxChunk {
				time.Sleep(paceTimeout / 2)
				if n := c.queued(); n > paceSize+2*maxChunk {
					t.Fatalf("%d bytes are queued", n)
				}
				if _, err := io.CopyN(io.Discard, c.remote, maxChunk); err != nil {
					t.Fatalf("limit %d: %v", limit, err)
				}
			}
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
	}
}

// Without spare memory, producers wait instead of being disconnected, and the largest ones leave a share for the next.
func TestFullQueuesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, size, clients = 48 << 20, 32 << 20, 4
		budget := newBudget(t, limit)
		var all []*slowClient
		var results []<-chan error
		for i := range clients {
			all = append(all, newSlowClient(t, budget, settings.OutputLimit{}))
			results = append(results, all[i].produce(size))
		}
		time.Sleep(10 * deadlockTimeout)
		if used := budget.Used(); used > limit/3 || used < limit/6 {
			t.Errorf("the queues take %d bytes of a budget of %d", used, limit)
		}
		if err := <-newSlowClient(t, budget, settings.OutputLimit{}).produce(256 << 10); err != nil {
			t.Error(err)
		}
		for i, c := range all {
			if _, err := io.CopyN(io.Discard, c.remote, size); err != nil || <-results[i] != nil {
				t.Errorf("client %d: %v", i, err)
			}
		}
	})
}

func TestLimitsOfReplies(t *testing.T) {
	for _, tt := range []struct {
		name         string
		limit        settings.OutputLimit
		read         int64
		disconnected bool
	}{
		{"reaches the hard limit", settings.OutputLimit{Hard: 4 * maxChunk}, 0, true},
		{"stays above the soft limit", settings.OutputLimit{Soft: 2 * maxChunk, Seconds: 2}, maxChunk, true},
		{"comes below the soft limit, and stops", settings.OutputLimit{Soft: 2 * maxChunk, Seconds: 2}, 3 * maxChunk, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newSlowClient(t, nil, tt.limit)
				<-c.produce(4 * maxChunk)
				time.Sleep(time.Second)
				if _, err := io.CopyN(io.Discard, c.remote, tt.read); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * time.Second)
				if got := errors.Is(c.Err(), errSlowClient); got != tt.disconnected || got && <-c.reasons != reasonOverLimit {
					t.Errorf("got %v, want disconnected = %v", c.Err(), tt.disconnected)
				}
			})
		})
	}
}

type fakeClient struct {
	authenticated bool
	idleUntil     time.Time // zero for no timeout
}

func (fakeClient) Touch()                {}
func (c fakeClient) TimedOut() bool      { return !c.idleUntil.IsZero() && time.Now().After(c.idleUntil) }
func (c fakeClient) Authenticated() bool { return c.authenticated }

func TestQueueDoesNotGrowWithoutLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowClient(t, nil, settings.OutputLimit{})
		c.SetClient(fakeClient{}, nil)
		done := c.produce(8 << 20)
		if time.Sleep(deadlockTimeout / 2); c.Memory() > 4*maxChunk {
			t.Errorf("the client holds %d bytes", c.Memory())
		}
		if err := <-done; !errors.Is(err, errSlowClient) || <-c.reasons != reasonNoLogin {
			t.Errorf("got %v, want a disconnect", err)
		}
	})
}

func TestIdleTimeoutEndsAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowClient(t, newBudget(t, 3<<20), settings.OutputLimit{})
		c.SetClient(fakeClient{authenticated: true, idleUntil: time.Now().Add(time.Hour)}, nil)
		if err := <-c.produce(8 << 20); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}

// newSender returns a slowClient on a real socket, whose Queue can buffer its input.
func newSender(t *testing.T, budget *BufferMemory) *slowClient {
	local, remote := socketPair(t)
	c := &slowClient{Writer: newUnlimitedWriter(t, local), remote: remote}
	cfg := &ReaderConfig{Settings: new(settings.Settings), LargeCommands: request.NewLargeCommandMemory(1, time.Now), Buffers: budget}
	c.SetBudget(budget)
	c.SetClient(fakeClient{authenticated: true}, NewReader(t.Context(), local, cfg, ReaderHooks{}))
	return c
}

// stallFor makes the client's current stall seem to have lasted for d.
func (c *slowClient) stallFor(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.progressAt.IsZero() {
		c.progressAt = time.Now().Add(-d)
	}
}

// A client that has finished sending is not deadlocked, even if the node has not read all of its input yet.
func TestPausedClientIsNotDeadlocked(t *testing.T) {
	const limit, input = 6 << 20, 30_000
	c := newSender(t, newBudget(t, limit))
	if _, err := c.remote.Write(make([]byte, input)); err != nil {
		t.Fatal(err)
	}
	done := c.produce(4 * limit)
	waitFor(t, "the end of the input", func() bool { return !hasUnreadBytes(c.nc) })
	for range 3 {
		c.stallFor(2 * deadlockTimeout)
		time.Sleep(pollInterval)
	}
	if got := c.memory.Bytes(); got > limit/3 {
		t.Errorf("the queue has grown to %d bytes", got)
	}
	if _, err := io.CopyN(io.Discard, c.remote, 4*limit); err != nil || <-done != nil {
		t.Errorf("the client was disconnected: %v", err)
	}
}

// A client that keeps sending may take more memory. If that is not enough, only a disconnect ends the deadlock, and a much
// larger client goes first.
func TestDeadlockWithoutMemory(t *testing.T) {
	const limit = 24 << 20
	budget := new(BufferMemory)
	larger := Gauge{Budget: budget}
	budget.Largest, budget.Shed = func() int64 { return int64(larger.Bytes()) }, func(int64) { larger.Set(0) }
	budget.SetLimit(limit)
	larger.Set(limit - 1<<20)
	c := newSender(t, budget)
	go func() { _, _ = c.remote.Write(make([]byte, 2*limit)) }()
	done := c.produce(2 * limit)
	waitFor(t, "large buffers", func() bool {
		c.stallFor(starvedTimeout)
		return larger.Bytes() == 0 && budget.Used() > limit/2
	})
	waitFor(t, "the disconnect", func() bool { c.stallFor(2 * deadlockTimeout); return c.Err() != nil })
	if err := <-done; !errors.Is(err, errSlowClient) {
		t.Errorf("got %v, want %v", err, errSlowClient)
	}
}

// One message for many subscribers must not take the node's memory before a client can be shed.
func TestMessagesReserveMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, size = 4 << 20, 1 << 20
		unblock := make(chan struct{})
		budget := &BufferMemory{Largest: func() int64 { <-unblock; return 0 }, Shed: func(int64) {}}
		budget.SetLimit(limit)
		for range 50 {
			newSlowClient(t, budget, settings.OutputLimit{}).Push(make([]byte, size))
		}
		if used := budget.Used(); used > limit+limit/4+2*size {
			t.Errorf("the messages take %d bytes, with a limit of %d", used, limit)
		}
		small := newSlowClient(t, budget, settings.OutputLimit{})
		small.Push(make([]byte, 2*LargeBuffer))
		if synctest.Wait(); small.Err() != nil {
			t.Errorf("the smallest client was disconnected: %v", small.Err())
		}
		budget.SetLimit(0)
		close(unblock)
		time.Sleep(time.Second)
	})
}

// Replies and messages of any size arrive whole and in order, whatever the client's pace.
func TestQueueKeepsOrder(t *testing.T) {
	local, remote := socketPair(t)
	_ = local.SetWriteBuffer(64 << 10)
	w := newUnlimitedWriter(t, local)
	var got []byte
	var reader sync.WaitGroup
	reader.Go(func() { got, _ = io.ReadAll(remote) })
	var want []byte
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 2000 {
		b := bytes.Repeat([]byte{byte(i)}, 1+random.IntN(1<<random.IntN(19)))
		want = append(want, b...)
		switch random.IntN(3) {
		case 0:
			w.Push(b)
		case 1:
			w.HoldPushes()
			w.Push(b[len(b)/2:])
			b = b[:len(b)/2]
			fallthrough
		default:
			w.Replies.Raw(b)
			if err := w.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
	waitFor(t, "an empty queue", func() bool { return w.memory.Bytes() == 0 })
	local.Close()
	if reader.Wait(); !bytes.Equal(got, want) {
		t.Errorf("got %d bytes, which differ from the %d that were sent", len(got), len(want))
	}
}
