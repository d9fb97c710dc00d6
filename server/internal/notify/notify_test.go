package notify

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/interest"
	"github.com/raftkv/raftkv/fsm"
)

// inbox records every delivered message.
type inbox struct {
	mu     sync.Mutex
	got    []string
	bursts []int
}

func (in *inbox) deliver(channel, message []byte, by int64) int {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.got = append(in.got, fmt.Sprintf("%s %s %d", channel, message, by))
	return 1
}

// together records the number of messages in each burst.
func (in *inbox) together(deliver func()) {
	before := len(in.got)
	deliver()
	in.bursts = append(in.bursts, len(in.got)-before)
}

func notifications(events ...string) (all []fsm.Notification) {
	for i, e := range events {
		name, key, _ := strings.Cut(e, " ")
		all = append(all, fsm.Notification{Event: name, DB: i, Key: []byte(key), Client: int64(i)})
	}
	return all
}

// All messages arrive in order, however they are split across calls, and Send flushes the earlier
// messages.
func TestSenderKeepsOrder(t *testing.T) {
	var in inbox
	listened := true
	s := Sender{HasSubscribers: func() bool { return listened }, Deliver: in.deliver, Coalesce: in.together, Lost: func(api.Gap) { t.Error("notifications were dropped") }}
	s.Enqueue(fsm.ByKey|fsm.ByEvent, notifications("set a"))
	s.Enqueue(fsm.ByEvent, notifications("del b", "lpush c"))
	s.Send()
	want := []string{"__keyspace@0__:a set 0", "__keyevent@0__:set a 0", "__keyevent@0__:del b 0", "__keyevent@1__:lpush c 1"}
	if !slices.Equal(in.got, want) {
		t.Errorf("got %q, want %q", in.got, want)
	}
	in.got, want = nil, nil
	for i := range 1000 {
		s.Enqueue(fsm.ByEvent, notifications(fmt.Sprintf("set %d", i)))
		want = append(want, fmt.Sprintf("__keyevent@0__:set %d 0", i))
		if i%100 == 0 {
			s.Send()
		}
	}
	s.Send()
	if !slices.Equal(in.got, want) {
		t.Errorf("got %d messages, want %d in the order of the calls", len(in.got), len(want))
	}
	listened = false
	s.Enqueue(fsm.ByEvent, notifications("set x"))
	if s.Send() || len(in.got) != len(want) {
		t.Error("a message was built without subscribers")
	}
}

// An entry's notifications share a write, but bursts are bounded so that other messages are not
// delayed.
func TestSenderDeliversInBursts(t *testing.T) {
	var in inbox
	s := Sender{HasSubscribers: func() bool { return true }, Deliver: in.deliver, Coalesce: in.together}
	s.Enqueue(fsm.ByEvent, notifications(slices.Repeat([]string{"set k"}, maxCoalesced+50)...))
	s.Send()
	if want := []int{maxCoalesced, 50}; !slices.Equal(in.bursts, want) {
		t.Errorf("bursts of %v messages, want %v", in.bursts, want)
	}
}

const queueLimit = 8 * filterAbove

// stalledSender returns a Sender that delivers nothing until the test calls Send. Its subscriptions are the channels of
// the given events. It passes the position of each message to deliver.
func stalledSender(deliver func(channel string, position int), events ...string) *Sender {
	position := 0
	s := &Sender{HasSubscribers: func() bool { return true }, Coalesce: func(deliver func()) { deliver() }, sending: true}
	s.QueueLimit = func() int { return queueLimit }
	s.Skip = func(n int) { position += n }
	s.Deliver = func(channel, _ []byte, _ int64) int {
		deliver(string(channel), position)
		position++
		return 1
	}
	s.Match = func(topics []interest.Topic, channel []byte) []interest.Topic {
		if slices.Contains(events, strings.TrimPrefix(string(channel), "__keyevent@0__:")) {
			topics = append(topics, interest.Topic{Name: string(channel)})
		}
		return topics
	}
	return s
}

// A burst of one event costs the subscribers of another nothing, and the messages keep their positions in the entry.
// The burst's own subscribers get its start in order, and are reported as lost.
func TestBurstCostsOtherSubscribersNothing(t *testing.T) {
	const keyBytes, every, loud, quiet = 4 << 10, 100, "__keyevent@0__:set", "__keyevent@0__:del"
	all, key := make([]fsm.Notification, 2*queueLimit/keyBytes), make([]byte, keyBytes)
	var want []int
	for i := range all {
		if all[i] = (fsm.Notification{Event: "set", Key: key, Index: 1}); i%every == 0 {
			all[i].Event, want = "del", append(want, i)
		}
	}
	for _, subscribed := range [][]string{{"del"}, {"del", "set"}} {
		got, lost := make(map[string][]int), api.Gap(func(api.SubscriptionKind, string) bool { return false })
		s := stalledSender(func(channel string, position int) { got[channel] = append(got[channel], position) }, subscribed...)
		s.Lost = func(gap api.Gap) { lost = gap }
		s.Enqueue(fsm.ByEvent, all)
		s.Send()
		if !slices.Equal(got[quiet], want) || lost(api.ChannelSubscription, quiet) {
			t.Errorf("%v: got %d of %d quiet messages, or at other positions, or a gap", subscribed, len(got[quiet]), len(want))
		}
		wantLost, minBytes, maxBytes := false, 0, filterAbove
		if len(subscribed) > 1 {
			wantLost, minBytes, maxBytes = true, queueLimit*2/5, queueLimit
		}
		if size := len(got[loud]) * keyBytes; lost(api.ChannelSubscription, loud) != wantLost || size < minBytes || size > maxBytes {
			t.Errorf("%v: the burst queued %d bytes, want %d to %d, and a gap: %v", subscribed, size, minBytes, maxBytes, wantLost)
		}
	}
}

func TestMayMatch(t *testing.T) {
	for pattern, want := range map[string]bool{
		"*": true, "__key*": true, "_?keyspace@0__:a": true, "__subkeyevent@0__:hset": true, "[_]_keyevent@*": true,
		"news.*": false, "__redis__:*": false, "__": false,
	} {
		if got := MayMatch(api.PatternSubscription, pattern); got != want {
			t.Errorf("MayMatch(%q) = %v, want %v", pattern, got, want)
		}
	}
}
