package session

import (
	"net"
	"runtime"
	"sync"
	"syscall"

	"github.com/raftkv/raftkv/resp/rawconn"
)

// courier writes messages to the clients. A message to 1,000 clients would otherwise wake a
// goroutine for each, which costs more than the write. While the courier is busy with some
// clients, messages for the others gather, so that each gets many in one write. Its goroutines
// exist only while there are messages. The zero value is ready for use.
type courier struct {
	mu      sync.Mutex
	due     []*output // guarded by mu: those with messages
	first   int       // guarded by mu: the next one in due
	workers int       // guarded by mu: goroutines
	holds   int       // guarded by mu: calls of hold without release
}

// eachWorker is how many clients may wait for a worker before there is another one.
const eachWorker = 256

// add has a client's messages written soon.
func (c *courier) add(o *output) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.due = append(c.due, o)
	c.startLocked()
}

// startLocked starts a worker if one is missing.
func (c *courier) startLocked() {
	waiting := len(c.due) - c.first
	if c.holds == 0 && waiting > 0 && (c.workers == 0 || waiting > eachWorker*c.workers && c.workers < runtime.GOMAXPROCS(0)/2) {
		c.workers++
		go c.work()
	}
}

// hold has nothing written until release. It is for moments in which nobody waits.
func (c *courier) hold() {
	c.mu.Lock()
	c.holds++
	c.mu.Unlock()
}

// release ends a hold. It may write to a client, but never waits for one.
func (c *courier) release() {
	c.mu.Lock()
	c.holds--
	if c.holds == 0 && c.workers == 0 && len(c.due)-c.first == 1 { // one write takes less than waking a thread for it
		o := c.due[c.first]
		c.due[c.first] = nil
		c.due, c.first = c.due[:0], 0
		c.mu.Unlock()
		o.deliver()
		return
	}
	c.startLocked()
	c.mu.Unlock()
}

func (c *courier) work() {
	runtime.Gosched() // who else is about to publish goes first, and its messages share the write
	for o := c.next(); o != nil; o = c.next() {
		o.deliver()
	}
}

// next returns the next client, or nil: then the worker ends.
func (c *courier) next() *output {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.holds > 0 {
		c.workers--
		return nil
	}
	if c.first == len(c.due) {
		c.due, c.first = c.due[:0], 0
		if cap(c.due) > 4*eachWorker {
			c.due = nil
		}
		c.workers--
		return nil
	}
	o := c.due[c.first]
	c.due[c.first] = nil
	if c.first++; c.first > eachWorker && 2*c.first > len(c.due) {
		c.due, c.first = append(c.due[:0], c.due[c.first:]...), 0
	}
	return o
}

// socket writes to a client without waiting. Output.wmu guards it.
type socket struct {
	raw   syscall.RawConn
	write func(fd uintptr) // made once
	b     []byte
	n     int
}

// newSocket returns nil for a connection that cannot be written to without waiting. With TLS
// there is a socket below, but what is written must be encrypted first.
func newSocket(conn net.Conn) *socket {
	plain, ok := conn.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := plain.SyscallConn()
	if err != nil {
		return nil
	}
	s := &socket{raw: raw}
	s.write = func(fd uintptr) { s.n, _ = rawconn.Write(fd, s.b) }
	return s
}

// try returns how many bytes the kernel has taken. Who writes the rest meets the error.
func (s *socket) try(b []byte) int {
	s.b, s.n = b, 0
	_ = s.raw.Control(s.write)
	s.b = nil
	return s.n
}

// deliver writes the messages that wait. If the client does not take them at once, a goroutine
// of its own goes on.
func (o *output) deliver() {
	if !o.wmu.TryLock() { // replies are being written
		go o.drain()
		return
	}
	b := o.take()
	if b == nil {
		o.wmu.Unlock()
		o.idle.Done()
		return
	}
	n := o.socket.try(b)
	o.stats.BytesOut.Add(int64(n))
	if n < len(b) {
		go o.finish(b[n:])
		return
	}
	more := o.taken(b)
	o.wmu.Unlock()
	if more {
		o.courier.add(o)
	} else {
		o.idle.Done()
	}
}

// finish writes the rest of what deliver began. It has wmu from deliver, so that nothing comes
// in between.
func (o *output) finish(rest []byte) {
	if o.writeLocked(rest, &o.limits().PubSub) != nil {
		o.conn.Close()
	}
	o.wmu.Unlock()
	o.drain()
}

// keptPushes is how much memory for messages a client keeps.
const keptPushes = 16 << 10

// taken says that b was written, and whether more has come.
func (o *output) taken(b []byte) (more bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.sending = 0
	if cap(b) <= keptPushes {
		o.spare = b[:0]
	}
	o.writing = len(o.pushes) > 0 && !o.held && o.err == nil
	return o.writing
}
