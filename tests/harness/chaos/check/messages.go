package check

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Maximum message delays: in a healthy cluster, and during a fault to a subscriber that subscribed
// after the publish.
const (
	travel = int64(time.Second)
	delay  = int64(10 * time.Second)
)

// checkMessages checks what subscribers received:
//
//   - Only messages published to their channels during or just before the subscription, each once.
//   - In real-time order, and in the same order for all subscribers.
//   - Every message, while the cluster is healthy. Messages may be lost during a fault.
func checkMessages(s *subhistory) DeliveryReport {
	published := map[string]*Op{}
	var listeners []*listener
	for i := range s.ops {
		switch op := &s.ops[i]; op.Kind {
		case Publish:
			published[op.Arg] = op
		case Listen:
			listeners = append(listeners, &listener{op: op, place: map[string]int{}})
		}
	}
	received, sure := 0, 0
	for _, l := range listeners {
		l.order(s, published)
		received += len(l.place)
		sure += l.missing(s)
	}
	for i, a := range listeners {
		for _, b := range listeners[:i] {
			if a.op.Call < b.op.Return && b.op.Call < a.op.Return {
				a.agree(s, b)
			}
		}
	}
	return s.report("%d messages published, %d received by %d subscriptions, %d of them guaranteed", len(published), received, len(listeners), sure)
}

// listener is a subscription and the position of each message it received.
type listener struct {
	op    *Op
	place map[string]int
}

// subscribed reports whether the subscription covers a channel. A key ending in * is a pattern.
func (l *listener) subscribed(channel string) bool {
	return slices.ContainsFunc(l.op.Keys, func(key string) bool {
		prefix, pattern := strings.CutSuffix(key, "*")
		return key == channel || pattern && strings.HasPrefix(channel, prefix)
	})
}

// order checks the received messages and their order.
func (l *listener) order(s *subhistory, published map[string]*Op) {
	var latest *Op // the latest publish so far
	for i, token := range l.op.Result.List {
		message := published[token]
		if message == nil || message.Outcome == Failed || !l.subscribed(message.Key) {
			s.addAnomaly("phantom", "", fmt.Sprintf("%q was never published to this subscriber", token), message, l.op)
			continue
		}
		if _, twice := l.place[token]; twice {
			s.addAnomaly("received twice", message.Key, token, message, l.op)
			continue
		}
		l.place[token] = i
		if message.end() < l.op.Call-delay {
			s.addAnomaly("from before", message.Key, token+" was published before the subscription", message, l.op)
		}
		if latest != nil && message.end() < latest.Call {
			s.addAnomaly("reversed", message.Key, fmt.Sprintf("%s came after %s", token, latest.Arg), message, latest, l.op)
		}
		if latest == nil || message.Call > latest.Call {
			latest = message
		}
	}
}

// missing checks that every guaranteed message arrived, and returns their number.
func (l *listener) missing(s *subhistory) (sure int) {
	for i := range s.ops {
		message := &s.ops[i]
		arrived := message.Return + travel
		if message.Kind != Publish || message.Outcome != OK || !l.subscribed(message.Key) || message.Call < l.op.Ready || arrived > l.op.Return || !s.faultFree(message.Call, arrived) {
			continue
		}
		sure++
		if _, came := l.place[message.Arg]; !came {
			s.addAnomaly("missed", message.Key, message.Arg+" was not delivered, although the cluster was healthy", message, l.op)
		}
	}
	return sure
}

// agree checks that two subscribers received their common messages in the same order.
func (l *listener) agree(s *subhistory, other *listener) {
	last := ""
	for _, token := range l.op.Result.List {
		at, both := other.place[token]
		if !both {
			continue
		}
		if last != "" && at < other.place[last] {
			s.addAnomaly("different orders", "", fmt.Sprintf("one subscriber saw %s before %s, another after it", last, token), l.op, other.op)
			return
		}
		last = token
	}
}
