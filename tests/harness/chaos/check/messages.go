package check

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// How long a message may take: when nothing is wrong, and in a fault, to a subscriber who came
// after it.
const (
	travel = int64(time.Second)
	delay  = int64(10 * time.Second)
)

// checkMessages checks what subscribers received:
//
//   - Only what was published to their channels while they listened or just before, each message
//     once.
//   - In the order of time, where one was published after the other had been; and no two
//     subscribers saw two messages in different orders.
//   - All of it, as long as nothing is wrong with any node. A message may be lost in a fault.
func checkMessages(s *scene) DeliveryReport {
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
	return s.report("%d messages published, %d received by %d subscriptions, %d of them had to be", len(published), received, len(listeners), sure)
}

// listener is a subscription, with the place of each message among those that came.
type listener struct {
	op    *Op
	place map[string]int
}

// hears says whether the subscription is to a channel. A key that ends in * is a pattern.
func (l *listener) hears(channel string) bool {
	return slices.ContainsFunc(l.op.Keys, func(key string) bool {
		prefix, pattern := strings.CutSuffix(key, "*")
		return key == channel || pattern && strings.HasPrefix(channel, prefix)
	})
}

// order checks each message that came, and the order in which they did.
func (l *listener) order(s *scene, published map[string]*Op) {
	var latest *Op // of those so far, the one that was published last
	for i, token := range l.op.Result.List {
		message := published[token]
		if message == nil || message.Outcome == Failed || !l.hears(message.Key) {
			s.find("phantom", "", fmt.Sprintf("nobody published %q to this subscriber", token), message, l.op)
			continue
		}
		if _, twice := l.place[token]; twice {
			s.find("received twice", message.Key, token, message, l.op)
			continue
		}
		l.place[token] = i
		if message.end() < l.op.Call-delay {
			s.find("from before", message.Key, token+" was published before the subscription", message, l.op)
		}
		if latest != nil && message.end() < latest.Call {
			s.find("reversed", message.Key, fmt.Sprintf("%s came after %s", token, latest.Arg), message, latest, l.op)
		}
		if latest == nil || message.Call > latest.Call {
			latest = message
		}
	}
}

// missing checks that everything came that had to, and returns how much that is.
func (l *listener) missing(s *scene) (sure int) {
	for i := range s.ops {
		message := &s.ops[i]
		arrived := message.Return + travel
		if message.Kind != Publish || message.Outcome != OK || !l.hears(message.Key) || message.Call < l.op.Ready || arrived > l.op.Return || !s.quiet(message.Call, arrived) {
			continue
		}
		sure++
		if _, came := l.place[message.Arg]; !came {
			s.find("missed", message.Key, message.Arg+" did not come, although nothing was wrong", message, l.op)
		}
	}
	return sure
}

// agree checks that two subscribers saw the messages that both have in the same order.
func (l *listener) agree(s *scene, other *listener) {
	last := ""
	for _, token := range l.op.Result.List {
		at, both := other.place[token]
		if !both {
			continue
		}
		if last != "" && at < other.place[last] {
			s.find("different orders", "", fmt.Sprintf("one subscriber saw %s before %s, another after it", last, token), l.op, other.op)
			return
		}
		last = token
	}
}
