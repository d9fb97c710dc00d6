package wire

import (
	"bytes"
	"fmt"
	"strconv"
	"sync"
	"time"
)

const (
	keyspacePrefix = "__keyspace@0__:"
	// softLimit is the default soft limit of client-output-buffer-limit for subscribers.
	softLimit = 8 << 20
	// messageOverhead bounds the bytes of a message besides its body.
	messageOverhead = 150
)

// subscriber checks that the messages of each lane arrive in order and without gaps.
type subscriber struct {
	subscription
	conn     *conn
	released chan struct{} // closed when the publishers have finished
	ended    chan struct{} // closed when listen has returned
	err      error         // why listen returned

	mu       sync.Mutex
	received map[string]traffic // by lane, up to the first gap
	gaps     map[string]error   // by lane (see type lane): the error for its first out-of-sequence message
}

func newSubscriber(sub subscription, conn *conn) *subscriber {
	return &subscriber{
		subscription: sub, conn: conn, released: make(chan struct{}), ended: make(chan struct{}),
		received: map[string]traffic{}, gaps: map[string]error{},
	}
}

func (s subscription) command() string {
	switch {
	case s.pattern:
		return "PSUBSCRIBE"
	case s.medium == shardChannel:
		return "SSUBSCRIBE"
	}
	return "SUBSCRIBE"
}

// subject names similar subscribers in findings.
func (s subscription) subject() string {
	return fmt.Sprintf("subscriber of the %s %s at node %d", s.topic, s.medium, s.node)
}

func (s subscription) names() (names []string) {
	switch {
	case s.medium == keyspace:
		return []string{keyspacePrefix + channelName(s.topic, "*")}
	case s.pattern:
		return []string{channelName(s.topic, "*")}
	}
	for _, tag := range tags {
		names = append(names, channelName(s.topic, tag))
	}
	return names
}

// subscribe returns once the server has confirmed the subscription. The caller must call finish.
func subscribe(r *run, sub subscription) (*subscriber, error) {
	conn, err := r.connect(sub.node, sub.resp3)
	if err != nil {
		return nil, err
	}
	for _, name := range sub.names() {
		if _, err := conn.do(sub.command(), name); err != nil {
			conn.Close()
			return nil, err
		}
	}
	s := newSubscriber(sub, conn)
	conn.subscribed, conn.background = true, sub.topic == quiet
	conn.reads = throttle{pace: sub.pace}
	if sub.behavior == neverReads { // it reads in the end, to find out whether it was disconnected
		conn.reads.released = s.released
	}
	go func() {
		defer close(s.ended)
		s.err = s.listen()
	}()
	return s, nil
}

func (s *subscriber) listen() error {
	for {
		push, err := s.conn.in.Read()
		if err != nil {
			return err
		}
		lane, number, size, ok := s.parseMessage(push)
		if !ok {
			return failf(wrongReply, "got %s, want a message", describe(push))
		}
		s.record(lane, number, size)
	}
}

// parseMessage parses "lane:number:size:body". That is the payload of a message, or the end of the
// key in a keyspace notification.
func (s *subscriber) parseMessage(push reply) (lane string, number, size int, ok bool) {
	if len(push.Elems) < 3 {
		return "", 0, 0, false
	}
	name, text := push.Elems[len(push.Elems)-2].Str, push.Elems[len(push.Elems)-1].Str
	if s.medium == keyspace {
		_, text, _ = bytes.Cut(name, []byte("}:"))
		name = bytes.TrimPrefix(name, []byte(keyspacePrefix))
	}
	fields := bytes.SplitN(text, []byte(":"), 4)
	if len(fields) < 4 || !bytes.HasPrefix(name, []byte(s.topic)) {
		return "", 0, 0, false
	}
	number, _ = strconv.Atoi(string(fields[1])) // a parse error yields 0, which is rejected below
	size, _ = strconv.Atoi(string(fields[2]))
	return string(fields[0]), number, size, number > 0 && size > 0 && bytes.Equal(fields[3], messageBody(number, size))
}

func (s *subscriber) record(lane string, number, size int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch got := s.received[lane]; {
	case s.gaps[lane] != nil:
	case number == got.messages+1:
		s.received[lane] = traffic{number, got.bytes + size}
	case number > got.messages:
		s.gaps[lane] = failf(silentGap, "message %d of lane %s follows message %d", number, lane, got.messages)
	default:
		s.gaps[lane] = failf(wrongReply, "message %d of lane %s is repeated after message %d", number, lane, got.messages)
	}
}

// finish waits for all messages of the lanes, or for a disconnection that the output limit explains.
func (s *subscriber) finish(lanes []*lane) error {
	defer s.conn.Close()
	close(s.released)
	for watch := s.conn.watch(); ; time.Sleep(20 * time.Millisecond) {
		ended := isClosed(s.ended)
		missing, err := s.missing(lanes)
		switch {
		case err != nil:
			return err
		case ended && kindOf(s.err) == disconnection && s.topic != quiet && missing.bytes+missing.messages*messageOverhead > softLimit:
			return nil
		case ended:
			return fmt.Errorf("with %d messages of %d bytes still to come: %w", missing.messages, missing.bytes, s.err)
		case missing.messages == 0:
			return nil
		case s.conn.paused.Load():
			watch = s.conn.watch()
		case watch.stalled():
			return failf(silentGap, "the last %d messages never arrived, and the connection is open", missing.messages)
		}
	}
}

// missing returns what the lanes have published and the subscriber has not received, or the first gap.
func (s *subscriber) missing(lanes []*lane) (missing traffic, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range lanes {
		if err := s.gaps[l.name]; err != nil {
			return missing, err
		}
		want, got := l.published[s.medium], s.received[l.name]
		missing.messages += want.messages - got.messages
		missing.bytes += want.bytes - got.bytes
	}
	return missing, nil
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
