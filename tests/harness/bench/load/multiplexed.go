package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"
)

// A Command is a kind of request in a Mix.
type Command int

// The commands of a Mix. BLPop must directly follow RPush, because both use one list.
const (
	Get Command = iota
	Set
	Publish
	RPush
	BLPop
)

// Mix is the sequence of a Multiplexed load's commands.
type Mix struct {
	Commands []Command // repeated in order
	Random   bool      // draw each request from Commands instead
}

// Multiplexed is the load of an application whose threads share one connection. It keeps InFlight
// requests in flight: each reply triggers one new request, in a write of its own. A second connection
// subscribes to the channel of the PUBLISHes.
type Multiplexed struct {
	Addr     string
	InFlight int // the requests must fit in the socket buffers
	Mix      Mix
	Over     Keyspace // must have been stored with Fill
}

// Run loads the server for the given duration, and then waits for the outstanding replies and
// messages. It fails on a wrong reply, and on a message that is lost, duplicated or out of order. The
// outcome has no latencies.
func (l Multiplexed) Run(ctx context.Context, duration time.Duration) (*Outcome, error) {
	conns, err := dialAll(ctx, l.Addr, 2)
	defer closeAll(conns)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { closeAll(conns) })()
	m, subscriber := newMultiplexer(l, conns[0]), conns[1]
	deadline := time.Now().Add(duration + replyTimeout)
	if err := errors.Join(m.conn.Deadline(deadline), subscriber.Deadline(deadline), subscriber.Do([]byte("SUBSCRIBE"), m.name)); err != nil {
		return nil, err
	}
	received := make(chan delivery, 1)
	go func() { received <- receive(subscriber, m.name) }()

	start := time.Now()
	if err := m.run(start.Add(duration)); err != nil {
		return nil, err
	}
	elapsed := time.Since(start)
	if err := m.conn.Do(wordPublish, m.name, endMessage); err != nil {
		return nil, err
	}
	got := <-received
	if got.err != nil {
		return nil, fmt.Errorf("the subscriber failed after %d of %d messages: %w", got.count, m.published, got.err)
	}
	if got.count != m.published {
		return nil, fmt.Errorf("the subscriber received %d of %d messages", got.count, m.published)
	}
	return &Outcome{Requests: m.sent, Elapsed: max(elapsed, got.last.Sub(start))}, nil
}

// multiplexer is the sending connection of one run.
type multiplexer struct {
	Multiplexed
	conn       *Conn
	name       []byte // of the channel and the list; unique, so that an earlier run cannot affect the replies
	key, value []byte
	random     *rand.Rand
	replies    map[Command][]byte // the correct reply to each command
	pending    []Command          // request n is at index n % InFlight
	sent       int
	published  int
}

func newMultiplexer(l Multiplexed, conn *Conn) *multiplexer {
	name, value := fmt.Appendf(nil, "run:%016x", rand.Uint64()), l.Over.Value()
	return &multiplexer{
		Multiplexed: l, conn: conn, name: name, value: value, random: l.Over.random(0), pending: make([]Command, l.InFlight),
		replies: map[Command][]byte{
			Get:     fmt.Appendf(nil, "$%d\r\n%s\r\n", len(value), value),
			Set:     []byte("+OK\r\n"),
			Publish: []byte(":1\r\n"),
			RPush:   []byte(":1\r\n"),
			BLPop:   encode(name, value),
		},
	}
}

// run sends requests until end, and returns after the last reply.
func (m *multiplexer) run(end time.Time) error {
	for range m.InFlight {
		if err := m.send(); err != nil {
			return err
		}
	}
	for n := 0; n < m.sent; n++ {
		if err := m.conn.expect(m.replies[m.pending[n%m.InFlight]]); err != nil {
			return fmt.Errorf("request %d: %w", n+1, err)
		}
		if time.Now().Before(end) {
			if err := m.send(); err != nil {
				return err
			}
		}
	}
	return nil
}

// send sends the next request.
func (m *multiplexer) send() error {
	index := m.sent % len(m.Mix.Commands)
	if m.Mix.Random {
		index = m.random.IntN(len(m.Mix.Commands))
	}
	command := m.Mix.Commands[index]
	m.key = AppendKey(m.key, m.random.IntN(m.Over.Keys))
	switch command {
	case Get:
		m.conn.Queue(wordGet, m.key)
	case Set:
		m.conn.Queue(wordSet, m.key, m.value)
	case Publish:
		m.conn.Queue(wordPublish, m.name, message(m.published))
		m.published++
	case RPush:
		m.conn.Queue([]byte("RPUSH"), m.name, m.value)
	case BLPop:
		m.conn.Queue([]byte("BLPOP"), m.name, []byte("0"))
	}
	m.pending[m.sent%m.InFlight] = command
	m.sent++
	return m.conn.Flush()
}

var (
	wordPublish = []byte("PUBLISH")
	// endMessage is published after the measurement, so that the subscriber can stop without a timeout.
	endMessage = []byte("end")
)

// message returns the payload of a run's nth message.
func message(n int) []byte { return strconv.AppendInt(nil, int64(n), 10) }

// delivery is what a subscriber has received before endMessage.
type delivery struct {
	count int
	last  time.Time // when the last message arrived
	err   error
}

// receive reads a channel's messages up to endMessage, and checks their order.
func receive(c *Conn, channel []byte) (d delivery) {
	prefix := fmt.Appendf(nil, "*3\r\n$7\r\nmessage\r\n$%d\r\n%s\r\n", len(channel), channel)
	for {
		var payload []byte
		if d.err = c.expect(prefix); d.err != nil {
			return d
		}
		if payload, d.err = c.bulkLine(); d.err != nil || bytes.Equal(payload, endMessage) {
			return d
		}
		if !bytes.Equal(payload, message(d.count)) {
			d.err = fmt.Errorf("got message %s, want %d", payload, d.count)
			return d
		}
		d.count, d.last = d.count+1, time.Now()
	}
}

// expect reads exactly the lines in want. It compares line by line, so a shorter reply does not make it wait.
func (c *Conn) expect(want []byte) error {
	for wantLine := range bytes.Lines(want) {
		line, err := c.in.ReadSlice('\n')
		switch {
		case err != nil:
			return err
		case line[0] == '-':
			return ReplyError(bytes.TrimSpace(line[1:]))
		case !bytes.Equal(line, wantLine):
			return fmt.Errorf("got %q, want %q", line, wantLine)
		}
	}
	return nil
}

// bulkLine reads a bulk string that contains no line break. The result is valid until the next read.
func (c *Conn) bulkLine() ([]byte, error) {
	if _, err := c.in.ReadSlice('\n'); err != nil { // the length
		return nil, err
	}
	line, err := c.in.ReadSlice('\n')
	return bytes.TrimSpace(line), err
}
