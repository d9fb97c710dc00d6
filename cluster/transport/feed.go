package transport

import (
	"bufio"
	"context"
	"errors"
	"io"
	"math"
	"sync/atomic"

	"github.com/raftkv/raftkv/resp/rawconn"
)

// Feed is a bidirectional message stream between two nodes. Messages arrive whole and in order,
// or not at all. Each feed has a dedicated connection, so large messages do not delay calls.
type Feed struct {
	link *link
	out  *outbox
	in   *bufio.Reader
	head []byte
	body []byte // reused by Receive

	progress atomic.Uint64
}

// Topic identifies the purpose of a feed.
type Topic stream

const (
	// Messages carries pub/sub messages. Writes are coalesced, favoring throughput over latency.
	Messages = Topic(streamFeed)
	// Proposals carries writes forwarded to the leader. Clients are waiting, so it favors latency.
	Proposals = Topic(streamForward)
	// GroupMessages is like Messages, but for OpenGroupFeed. Its handler must check Feed.Cluster.
	GroupMessages = Topic(streamGroupFeed)
)

// maxFeedMessage limits the size of a feed message, in bytes.
const maxFeedMessage = 1 << 30

// maxReusedBody is the largest message that Receive reads into its reusable buffer.
const maxReusedBody = 64 << 10

// OpenFeed opens a feed to member id. All errors match ErrNotSent. Versions that predate the topic
// refuse it with RefusedStream.
func (t *Transport) OpenFeed(ctx context.Context, id string, topic Topic) (*Feed, error) {
	l, err := t.dialMember(ctx, dialRequest{stream: stream(topic), receiver: id})
	if err != nil {
		return nil, err
	}
	return startFeed(l)
}

func startFeed(l *link) (*Feed, error) {
	f := newFeed(l)
	if !l.t.spawn(f.write) {
		f.Close()
		return nil, notSent{ErrClosed}
	}
	return f, nil
}

// HandleFeeds registers the handler for incoming feeds of a topic. The feed is closed when serve
// returns. Close makes Receive fail and then waits for serve.
func (t *Transport) HandleFeeds(topic Topic, serve func(f *Feed)) { t.feeds[topic].Store(&serve) }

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
	if Topic(l.stream) != Proposals {
		out.direct, out.coalesce, out.limit = nil, true, math.MaxInt
	}
	f := &Feed{link: l, out: out, head: make([]byte, headerSize)}
	f.in = bufio.NewReaderSize(feedReader{f}, 32<<10)
	return f
}

// feedReader reads a feed's connection, and records the progress.
type feedReader struct{ f *Feed }

func (r feedReader) Read(b []byte) (int, error) {
	defer r.f.progress.Add(1)
	return r.f.link.Read(b)
}

func (f *Feed) write() { f.out.run(f.link, f.link.t.limits.stallTimeout, func() { f.progress.Add(1) }) }

// Queued returns the bytes that Send has accepted and the socket has not.
func (f *Feed) Queued() int { return int(f.out.unsent.Load()) }

// Progress returns a number that grows whenever data arrives, or the peer accepts another part of a large write.
func (f *Feed) Progress() uint64 { return f.progress.Load() }

// ID returns the peer's node ID.
func (f *Feed) ID() string { return f.link.peer.ID }

// Cluster returns the peer's cluster UUID.
func (f *Feed) Cluster() string { return f.link.peer.Cluster }

// Send queues a copy of the message and never blocks. It fails with ErrConnLost if the feed is
// closed, and a feed of Proposals fails with ErrBusy if the peer reads too slowly; in both cases the
// message is not sent. The sender of pub/sub messages must limit the queue itself, using Queued.
func (f *Feed) Send(code uint8, body []byte) error { return f.out.put(header{code: code}, body) }

// Receive blocks until the next message arrives. The body is valid until the next call. Receive is
// not safe for concurrent use.
func (f *Feed) Receive() (code uint8, body []byte, err error) {
	h, err := readHeader(f.in, f.head)
	if err != nil {
		return 0, nil, err
	}
	if h.typ != 0 || h.id != 0 || h.timeout != 0 || h.size > maxFeedMessage {
		return 0, nil, errors.New("malformed message")
	}
	n := int(h.size)
	if n > maxReusedBody {
		body, err = readBody(f.in, n, initialBodyAlloc)
		return h.code, body, err
	}
	if cap(f.body) < n {
		f.body = make([]byte, max(n, 2*cap(f.body)))
	}
	body = f.body[:n]
	_, err = io.ReadFull(f.in, body)
	return h.code, body, err
}

// Abort is like Close but also discards data still buffered in the kernel.
func (f *Feed) Abort() {
	if c, ok := socket(f.link.Conn).(*rawconn.Conn); ok {
		_ = c.SetLinger(0)
		_ = c.Close() // close the socket first, so that TLS cannot block on close_notify
	}
	f.Close()
}

// Close closes the feed immediately, dropping queued messages.
func (f *Feed) Close() {
	f.link.Close()
	f.out.close()
}
