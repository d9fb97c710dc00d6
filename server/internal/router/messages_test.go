package router

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
)

const queueLimit = 8 << 20

// stalledFeed is a router that reads nothing until the test asks for its events.
type stalledFeed struct {
	events  []Event
	backlog int
	aborted bool
}

func (f *stalledFeed) Backlog() int { return f.backlog }
func (f *stalledFeed) Abort()       { f.aborted = true }

func (f *stalledFeed) Push(message []byte) {
	v, _ := resp.ParseInPlace(message)
	payload := v.Elems[2].Str
	f.events = append(f.events, Event{Kind: EventKind(v.Elems[0].Int), Name: v.Elems[1].Str, Payload: payload[:min(len(payload), 8)]})
	f.backlog += len(message)
}

// follow adds a feed with the given subscriptions.
func follow(t *testing.T, ms *MessageSource, kind api.SubscriptionKind, names ...string) *stalledFeed {
	t.Helper()
	f, reports := new(stalledFeed), filter{needs: func(api.Subscription) (bool, bool) { return true, true }}
	reports.accepted.Store(true)
	for _, name := range names {
		reports.Changed(api.Subscription{Kind: kind, Name: name, Clients: 1})
	}
	ms.add(f, true)
	for _, chunk := range reports.take() {
		if err := ms.Filter(f, op(OpFilter, chunk)); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

// A filtered feed numbers its notifications as an unfiltered one does, so either can take over from the other.
func TestFilteredFeedKeepsPositions(t *testing.T) {
	ms := MessageSource{QueueLimit: func() int { return queueLimit }}
	f := follow(t, &ms, api.ChannelSubscription, "a", strings.Repeat("x", maxFilterChunk), strings.Repeat("y", maxFilterChunk))
	for index := range uint64(2) {
		ms.BeginEntry(7 + index)
		for _, channel := range []string{"b", "a", "a"} {
			ms.Notify([]byte(channel), nil)
		}
		ms.Skip(2)
		ms.Notify([]byte("a"), nil)
	}
	r, got := new(relay), ""
	for _, e := range f.events {
		if r.accepts(e) {
			got += fmt.Sprintf("%s%v", e.Name, r.at)
		}
	}
	if want := "a{7 2}a{7 3}a{7 6}a{8 2}a{8 3}a{8 6}"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFullFeedDropsOnlyTheBusyChannel(t *testing.T) {
	const messages = 70
	ms := MessageSource{QueueLimit: func() int { return queueLimit }}
	f, older := follow(t, &ms, api.ShardSubscription, "busy", "quiet"), new(stalledFeed)
	ms.add(older, false)
	payload := make([]byte, queueLimit/64)
	for range messages {
		ms.Publish(&api.Message{Shard: true, Channel: []byte("busy"), Payload: payload})
		ms.Publish(&api.Message{Shard: true, Channel: []byte("quiet")})
	}
	got := make(map[string]int)
	for _, e := range f.events[1:] {
		if e.Kind == MessagesLost {
			got["lost "+string(e.Name)]++
		} else {
			got[string(e.Name)]++
		}
	}
	if want := fmt.Sprint(map[string]int{"busy": 32, "lost busy": 1, "quiet": messages}); fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
	if f.aborted || !older.aborted {
		t.Errorf("the feeds have ended: %v and %v, want only that of the older router", f.aborted, older.aborted)
	}
}
