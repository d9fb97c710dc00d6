package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/raftkv/raftkv/resp/rawconn"
)

// Feed is a connection between two members on which both sides send messages whenever they
// have one. They arrive in order and whole, or not at all. A feed shares its connection with
// nothing else, so large messages do not hold up calls.
type Feed struct {
	link *link
	out  *outbox
	in   *bufio.Reader
	head []byte
	body []byte // memory for the next message
}

// Topic is what a feed is for.
type Topic stream

const (
	// Messages are those that clients publish. Many in one write matter more than a quick first one.
	Messages = Topic(streamFeed)
	// Proposals are what a follower wants to have logged. Clients wait for each one.
	Proposals = Topic(streamRelay)
)

// maxFeedMessage is the largest message of a feed, in bytes.
const maxFeedMessage = 1 << 30

// keptBody is the largest memory that a feed keeps for the next message.
const keptBody = 64 << 10

// OpenFeed opens a feed to the member with this id. All its errors match ErrNotSent. An older
// program refuses with RefusedStream.
func (t *Transport) OpenFeed(ctx context.Context, id string, topic Topic) (*Feed, error) {
	addr, ok := t.cfg.Resolve(id)
	if !ok {
		return nil, notSent{fmt.Errorf("node %s: %w", id, ErrUnknownPeer)}
	}
	l, err := t.dial(ctx, addr, stream(topic), id)
	if err != nil {
		return nil, err
	}
	f := newFeed(l)
	if !t.spawn(f.write) {
		f.Close()
		return nil, notSent{ErrClosed}
	}
	return f, nil
}

// HandleFeeds sets the function that serves the feeds that other members open. It has a feed
// for itself, which ends when it returns. Close waits for it: Receive fails then.
func (t *Transport) HandleFeeds(topic Topic, serve func(f *Feed)) { t.feeds[topic].Store(&serve) }

// serveFeed serves an accepted feed until its handler returns.
func (t *Transport) serveFeed(l *link) {
	f := newFeed(l)
	defer f.Close()
	serve := t.feeds[l.stream].Load()
	if serve != nil && t.spawn(f.write) {
		(*serve)(f)
	}
}

func newFeed(l *link) *Feed {
	out := newOutbox(l.Conn)
	if Topic(l.stream) == Messages {
		out.direct, out.gathers = nil, true
	}
	return &Feed{link: l, out: out, in: bufio.NewReaderSize(l, 32<<10), head: make([]byte, headerSize)}
}

func (f *Feed) write() { f.out.run(f.link, f.link.t.limits.stuck, func() {}) }

// ID is the id of the member on the other side.
func (f *Feed) ID() string { return f.link.peer.ID }

// Send sends a message with a code. It copies the message and never waits. ErrBusy means that
// the other side reads too slowly, and ErrConnLost that the feed has ended. In both cases
// the message was not sent.
func (f *Feed) Send(code uint8, body []byte) error { return f.out.put(header{code: code}, body) }

// Receive waits for the next message. The body is valid until the next call. Only one
// goroutine may call it.
func (f *Feed) Receive() (code uint8, body []byte, err error) {
	h, err := readHeader(f.in, f.head)
	if err != nil {
		return 0, nil, err
	}
	if h.typ != 0 || h.id != 0 || h.timeout != 0 || h.size > maxFeedMessage {
		return 0, nil, errors.New("malformed message")
	}
	n := int(h.size)
	if n > keptBody {
		body, err = readBody(f.in, n, firstChunk)
		return h.code, body, err
	}
	if cap(f.body) < n {
		f.body = make([]byte, max(n, 2*cap(f.body)))
	}
	body = f.body[:n]
	_, err = io.ReadFull(f.in, body)
	return h.code, body, err
}

// Abort ends the feed like Close, and the kernel does not go on sending what it has.
func (f *Feed) Abort() {
	if c, ok := socket(f.link.Conn).(*rawconn.Conn); ok {
		_ = c.SetLinger(0)
		_ = c.Close() // first, since TLS says goodbye and would wait for that
	}
	f.Close()
}

// Close ends the feed at once. What was not written yet is lost.
func (f *Feed) Close() {
	f.link.Close()
	f.out.close()
}
