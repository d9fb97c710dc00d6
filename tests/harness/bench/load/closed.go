//go:build linux

package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"syscall"
	"time"
	"unsafe"
)

// Closed is a closed-loop load generator: each connection sends a pipeline and waits for all
// replies before sending the next. Because it shares cores with the servers, one thread polls all
// connections and each pipeline costs one write and one read.
type Closed struct {
	Addr     string
	Conns    int
	Pipeline int
	Reads    float64 // share of GETs, from 0 to 1; the rest are SETs
	// Replicas, if nonzero, appends a WAIT for that many replicas to each pipeline containing a
	// SET. The WAIT does not count as a request.
	Replicas int
	// Command, if set, replaces SET. It must reply with a status, a string or a non-negative integer.
	// Each __rand_int__ in it becomes a random number below Over.Keys, as in redis-benchmark.
	Command []string
	Over    Keyspace
	// Numbers, if set, replaces each random number n with Numbers[n].
	Numbers []int32
	// Noise, if set, gives each SET another value. Command must be nil.
	Noise Noise
	// Next, if set, returns each request in place of GET, SET and Command. As with Command, each reply must be a
	// status, a string or a non-negative integer.
	Next func() [][]byte
}

// Run loads the server for the given duration. It stops at the first error reply, because errors
// are fast and would inflate throughput.
func (l Closed) Run(ctx context.Context, duration time.Duration) (*Outcome, error) {
	p, err := l.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	return p.Run(ctx, duration)
}

// Connect opens the connections, for a caller that must not measure their cost.
func (l Closed) Connect(ctx context.Context) (*Loop, error) {
	poller, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	key := []byte("key:" + randomMark)
	write := [][]byte{wordSet, key, l.Over.Value()}
	if l.Command != nil {
		write = wordsOf(l.Command)
	}
	p := &Loop{
		Closed: l, poller: poller, random: l.Over.random(rand.Int()), in: make([]byte, 256<<10),
		get: newTemplate(encode(wordGet, key)), set: newTemplate(encode(write...)),
		wait: encode([]byte("WAIT"), []byte(strconv.Itoa(l.Replicas)), []byte("0")),
	}
	for range l.Conns {
		if err := p.dial(ctx, l.Addr); err != nil {
			p.Close()
			return nil, err
		}
	}
	return p, nil
}

func encode(words ...[]byte) []byte {
	var c Conn
	c.Queue(words...)
	return c.out
}

func wordsOf(command []string) (words [][]byte) {
	for _, word := range command {
		words = append(words, []byte(word))
	}
	return words
}

// randomMark stands for a random number of the same length.
const randomMark = "__rand_int__"

// template is an encoded command with the offsets of its random numbers.
type template struct {
	text    []byte
	numbers []int
}

func newTemplate(text []byte) template {
	t := template{text: text}
	for at := 0; ; at += len(randomMark) {
		next := bytes.Index(text[at:], []byte(randomMark))
		if next < 0 {
			return t
		}
		at += next
		t.numbers = append(t.numbers, at)
	}
}

// Loop is a Closed with open connections.
type Loop struct {
	Closed
	poller   int
	callers  []caller
	get, set template
	wait     []byte // the encoded WAIT
	random   *rand.Rand
	in       []byte
	out      *Outcome
}

// caller is a connection with one pipeline in flight.
type caller struct {
	fd       int
	pipeline []byte
	unsent   []byte // unwritten suffix of pipeline
	full     bool   // waiting for the socket to become writable
	sent     time.Time
	replies
}

// dial connects and detaches the socket from Go's netpoller, which would wake a second thread.
func (p *Loop) dial(ctx context.Context, addr string) error {
	c, err := Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer c.Close()
	tcp := c.conn.(*net.TCPConn)
	raw, err := tcp.SyscallConn()
	// Disable linger so closing frees the port immediately. Loads with thousands of connections
	// would otherwise run out of ports.
	if err = errors.Join(err, tcp.SetLinger(0)); err != nil {
		return err
	}
	var fd uintptr
	var errno syscall.Errno
	if err := raw.Control(func(own uintptr) { fd, _, errno = syscall.Syscall(syscall.SYS_FCNTL, own, syscall.F_DUPFD_CLOEXEC, 0) }); err != nil {
		return err
	}
	if errno != 0 {
		return errno
	}
	p.callers = append(p.callers, caller{fd: int(fd)})
	return p.watch(syscall.EPOLL_CTL_ADD, len(p.callers)-1, syscall.EPOLLIN)
}

func (p *Loop) watch(op, number int, events uint32) error {
	return syscall.EpollCtl(p.poller, op, p.callers[number].fd, &syscall.EpollEvent{Events: events, Fd: int32(number)})
}

// Close closes the connections.
func (p *Loop) Close() {
	for i := range p.callers {
		syscall.Close(p.callers[i].fd)
	}
	syscall.Close(p.poller)
}

// Run is like Closed.Run. It may be called again after it has succeeded.
func (p *Loop) Run(ctx context.Context, duration time.Duration) (*Outcome, error) {
	p.out = &Outcome{}
	return p.out, p.run(ctx, duration)
}

func (p *Loop) run(ctx context.Context, duration time.Duration) error {
	start := time.Now()
	end := start.Add(duration)
	for i := range p.callers {
		if err := p.begin(i, time.Now()); err != nil {
			return err
		}
	}
	events := make([]syscall.EpollEvent, min(len(p.callers), 1024))
	for busy := len(p.callers); busy > 0; {
		ready, err := p.poll(events)
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		if ready == 0 && time.Since(end) > replyTimeout {
			return fmt.Errorf("%d of %d callers got no reply", busy, len(p.callers))
		}
		for _, e := range events[:ready] {
			ended, err := p.serve(e, end)
			if err != nil {
				return err
			}
			if ended {
				busy--
			}
		}
	}
	p.out.Elapsed = time.Since(start)
	return nil
}

// poll waits for socket events. Like the reads and writes, it uses a raw system call, so the
// runtime's sysmon thread does not keep waking. The scheduler can still preempt it with a signal.
func (p *Loop) poll(events []syscall.EpollEvent) (int, error) {
	const milliseconds = 100
	n, _, errno := syscall.RawSyscall6(syscall.SYS_EPOLL_PWAIT, uintptr(p.poller), uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), milliseconds, 0, 0)
	return result(n, errno)
}

// transfer performs a nonblocking read or write.
func transfer(call uintptr, fd int, data []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(call, uintptr(fd), uintptr(unsafe.Pointer(&data[0])), uintptr(len(data)))
	if n == 0 {
		return 0, io.EOF
	}
	return result(n, errno)
}

func result(n uintptr, errno syscall.Errno) (int, error) {
	switch errno {
	case 0:
		return int(n), nil
	case syscall.EINTR, syscall.EAGAIN:
		return 0, nil
	}
	return 0, errno
}

// serve handles a socket event and reports whether the caller has received its last reply.
func (p *Loop) serve(e syscall.EpollEvent, end time.Time) (ended bool, err error) {
	number := int(e.Fd)
	c := &p.callers[number]
	if e.Events&syscall.EPOLLOUT != 0 {
		if err := p.send(number); err != nil || e.Events == syscall.EPOLLOUT {
			return false, err
		}
	}
	n, err := transfer(syscall.SYS_READ, c.fd, p.in)
	if err != nil || n == 0 {
		return false, err
	}
	if err := c.consume(p.in[:n], p.Replicas); err != nil || c.due > 0 {
		return false, err
	}
	now := time.Now()
	p.out.Requests += p.Pipeline
	p.out.Latency = append(p.out.Latency, now.Sub(c.sent))
	if !now.Before(end) {
		return true, nil
	}
	return false, p.begin(number, now)
}

// begin sends a caller's next pipeline.
func (p *Loop) begin(number int, now time.Time) error {
	c := &p.callers[number]
	if p.Next != nil {
		p.generate(c)
	} else {
		p.expand(c)
	}
	c.unsent, c.sent = c.pipeline, now
	return p.send(number)
}

// generate fills a caller's pipeline with requests from Next.
func (p *Loop) generate(c *caller) {
	encoder := Conn{out: c.pipeline[:0]}
	for range p.Pipeline {
		encoder.Queue(p.Next()...)
	}
	c.pipeline, c.due = encoder.out, p.Pipeline
}

// expand fills a caller's pipeline from the templates.
func (p *Loop) expand(c *caller) {
	// If the commands never vary, rewrite only their keys and avoid copying the values.
	same := len(c.pipeline) > 0 && (p.Reads == 0 || p.Reads == 1)
	pipeline, writes := c.pipeline[:0], false
	for range p.Pipeline {
		command, at := p.get, len(pipeline)
		isWrite := p.random.Float64() >= p.Reads
		if isWrite {
			command, writes = p.set, true
		}
		if same {
			pipeline = pipeline[:at+len(command.text)]
		} else {
			pipeline = append(pipeline, command.text...)
		}
		if p.Noise != nil && isWrite {
			copy(pipeline[len(pipeline)-len("\r\n")-p.Over.Size:], p.Noise.Value(p.Over.Size))
		}
		for _, offset := range command.numbers {
			n := p.random.IntN(p.Over.Keys)
			if p.Numbers != nil {
				n = int(p.Numbers[n])
			}
			putDigits(pipeline[at+offset:][:len(randomMark)], n)
		}
	}
	c.due = p.Pipeline
	if writes && p.Replicas > 0 {
		pipeline = append(pipeline, p.wait...)
		c.due++
	}
	c.pipeline = pipeline
}

func (p *Loop) send(number int) error {
	c := &p.callers[number]
	n, err := transfer(syscall.SYS_WRITE, c.fd, c.unsent)
	c.unsent = c.unsent[n:]
	if err != nil || c.full == (len(c.unsent) > 0) {
		return err
	}
	events := uint32(syscall.EPOLLIN)
	if c.full = !c.full; c.full {
		events |= syscall.EPOLLOUT
	}
	return p.watch(syscall.EPOLL_CTL_MOD, number, events)
}
