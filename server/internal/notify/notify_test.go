package notify

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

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
	s := Sender{HasSubscribers: func() bool { return listened }, Deliver: in.deliver, Coalesce: in.together, Lost: func(n int) { t.Errorf("%d lost", n) }}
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

// A queue of several batches is delivered in order, and they all count against its limit.
func TestSenderWithLongQueue(t *testing.T) {
	const keyBytes = 4 << 10
	padding := make([]byte, keyBytes)
	all := make([]fsm.Notification, maxQueuedBytes/keyBytes)
	for i := range all {
		all[i] = fsm.Notification{Event: "set", Key: padding, Client: int64(i)}
	}
	lost, sent := 0, 0
	s := Sender{HasSubscribers: func() bool { return true }, Lost: func(n int) { lost += n }}
	s.Coalesce = func(deliver func()) { deliver() }
	s.Deliver = func(_, _ []byte, by int64) int {
		if by == int64(sent) {
			sent++
		}
		return 1
	}
	s.Enqueue(fsm.ByEvent, all)
	s.Send()
	if want := maxQueuedBytes/(keyBytes+itemBytes) + 1; sent != want || lost != len(all)-want {
		t.Errorf("got %d messages in order and %d dropped, want %d of %d sent", sent, lost, want, len(all))
	}
}

// The queue is bounded, and dropped notifications are counted.
func TestSenderDropsOnOverflow(t *testing.T) {
	hold := make(chan struct{})
	lost, sent := 0, 0
	s := Sender{HasSubscribers: func() bool { return true }, Lost: func(n int) { lost += n }, Deliver: func([]byte, []byte, int64) int {
		<-hold
		sent++
		return 1
	}}
	s.Coalesce = func(deliver func()) { deliver() }
	one := notifications("set " + strings.Repeat("k", 1<<20))
	const calls = 200
	for range calls {
		s.Enqueue(fsm.ByEvent, one)
	}
	close(hold)
	s.Send()
	s.Send()
	s.sendMu.Lock()
	defer s.sendMu.Unlock()
	if lost == 0 || sent < maxQueuedBytes>>20 || lost+sent != calls {
		t.Errorf("of %d messages %d were sent and %d dropped", calls, sent, lost)
	}
}
