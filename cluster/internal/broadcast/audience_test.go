package broadcast

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// subscribedNode is a node with a table of subscriptions. Each delivery has one local receiver.
type subscribedNode struct {
	*node
	tableMu sync.Mutex
	topics  map[topic]int
	watcher api.SubscriptionWatcher
	lost    []string // the names of the topics that had a gap
}

func newSubscribedNode(t *testing.T, id string) *subscribedNode {
	n := &subscribedNode{node: newNode(t, id), topics: make(map[topic]int)}
	n.Listening = func() bool {
		n.tableMu.Lock()
		defer n.tableMu.Unlock()
		return len(n.topics) > 0
	}
	n.Watch = func(w api.SubscriptionWatcher) (stop func()) {
		n.tableMu.Lock()
		defer n.tableMu.Unlock()
		n.watcher = w
		for t, clients := range n.topics {
			w.Changed(api.Subscription{Kind: t.Kind, Name: t.Name, Clients: clients})
		}
		return func() {
			n.tableMu.Lock()
			defer n.tableMu.Unlock()
			n.watcher = nil
		}
	}
	n.Gap = n.disconnect
	return n
}

// set changes the number of subscribers, and waits as a session does before it replies.
func (n *subscribedNode) set(kind api.SubscriptionKind, name string, clients int) {
	n.tableMu.Lock()
	if n.topics[topic{Kind: kind, Name: name}] = clients; clients == 0 {
		delete(n.topics, topic{Kind: kind, Name: name})
	}
	w := n.watcher
	if w != nil {
		w.Changed(api.Subscription{Kind: kind, Name: name, Clients: clients})
	}
	n.tableMu.Unlock()
	n.Listen(context.Background())
	if w != nil {
		w.Sync(context.Background())
	}
}

func (n *subscribedNode) wantRemote(t *testing.T, m api.Message, want int) {
	t.Helper()
	m.CountRemote, m.Payload = true, []byte("x")
	ms := []api.Message{m}
	if err := n.Publish(context.Background(), ms); err != nil || ms[0].Remote != want {
		t.Errorf("%s counts %d remote receivers of %s (%v), want %d", n.id, ms[0].Remote, m.Channel, err, want)
	}
}

func threeNodes(t *testing.T) (a, b, c *subscribedNode) {
	a, b, c = newSubscribedNode(t, "a"), newSubscribedNode(t, "b"), newSubscribedNode(t, "c")
	a.Lead(1, always, []string{"b", "c"})
	b.follow(a.node, 1)
	c.follow(a.node, 1)
	synctest.Wait()
	return a, b, c
}

func TestLeaderCountsReceivers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := threeNodes(t)
		start, news := time.Now(), api.Message{Channel: []byte("news")}
		b.set(api.ChannelSubscription, "news", 10)
		c.set(api.PatternSubscription, "n*", 100)
		c.set(api.ShardSubscription, "news", 1000)
		a.wantRemote(t, news, 110)
		b.wantRemote(t, news, 101)
		c.wantRemote(t, news, 11)
		a.wantRemote(t, api.Message{Channel: []byte("other")}, 0)
		a.wantRemote(t, api.Message{Channel: []byte("news"), Shard: true}, 1000)
		b.set(api.ChannelSubscription, "news", 0)
		a.wantRemote(t, news, 100)
		if waited := time.Since(start); waited != 0 {
			t.Errorf("waited %v for a timeout", waited)
		}
	})
}

// A client may subscribe after its node has sent the join, and stop waiting before the welcome.
func TestSubscriptionDuringJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newSubscribedNode(t, "a"), newSubscribedNode(t, "b")
		ours, theirs := feed("b", "a")
		t.Cleanup(ours.Close)
		go b.Follow(ours, 1)
		synctest.Wait()
		b.set(api.ChannelSubscription, "c", 1)
		a.Lead(1, always, []string{"b"})
		go a.Accept(theirs)
		synctest.Wait()
		a.mustPublish(t, "1")
		b.want(t, "c=1/0")
	})
}

// A new leader's first count includes subscriptions that need several reports.
func TestCountAfterLeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newSubscribedNode(t, "a"), newSubscribedNode(t, "b")
		const patterns = 1000
		for i := range patterns {
			b.topics[topic{Kind: api.PatternSubscription, Name: fmt.Sprintf("[n%s%d]ews", strings.Repeat("x", 1000), i)}] = 1
		}
		start := time.Now()
		a.Lead(2, always, []string{"b"})
		b.follow(a.node, 2)
		a.wantRemote(t, api.Message{Channel: []byte("news")}, patterns)
		if waited := time.Since(start); waited != 0 {
			t.Errorf("waited %v for a timeout", waited)
		}
	})
}

func TestEntryRecordsSubscribers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := threeNodes(t)
		check := func(when string, want bool) {
			t.Helper()
			done := make(chan struct{})
			defer close(done)
			if got := a.BeginEntry(done); got != want {
				t.Errorf("%s: BeginEntry = %v, want %v", when, got, want)
			}
		}
		check("at first", false)
		for _, name := range []string{"news", strings.Repeat("n", maxReportedName+1)} {
			for _, n := range []*subscribedNode{a, b} {
				n.set(api.ChannelSubscription, name, 1)
				check("with a subscriber on "+n.id, true)
				n.set(api.ChannelSubscription, name, 0)
				check("after it left "+n.id, false)
			}
		}
		a.Lead(2, always, []string{"b", "c"})
		check("before the followers have joined", true)
	})
}

func TestSubscribeWaitsForEntryWithoutSubscribers(t *testing.T) {
	for _, onLeader := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			a, n, _ := threeNodes(t)
			if onLeader {
				n = a
			}
			const commit = 10 * time.Millisecond
			start := time.Now()
			for _, took := range []time.Duration{commit / 2, commit} {
				done := make(chan struct{})
				a.BeginEntry(done)
				time.AfterFunc(took, func() { close(done) })
			}
			n.set(api.ChannelSubscription, "news", 1)
			if waited := time.Since(start); waited != commit {
				t.Errorf("SUBSCRIBE on %s waited %v, want %v", n.id, waited, commit)
			}
		})
	}
}

// An older leader would close the feed on a code that it does not know.
func TestOlderLeaderGetsNoNewCodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSubscribedNode(t, "b")
		b.topics[topic{Kind: api.ChannelSubscription, Name: "news"}] = 1
		ours, leader := feed("b", "a")
		defer ours.Close()
		go b.Follow(ours, 1)
		leader.Receive()
		leader.Send(codeWelcome, nil)
		b.Post(api.Message{Channel: []byte("news"), CountRemote: true})
		if code, _, err := leader.Receive(); code != codePublish {
			t.Errorf("got code %d (%v), want %d", code, err, codePublish)
		}
	})
}

func FuzzReport(f *testing.F) {
	f.Add(appendSubscription([]byte{reportComplete}, topic{Kind: api.PatternSubscription, Name: "n*"}, 3))
	f.Add(binary.AppendUvarint([]byte{reportPartial, 0, 1}, 1<<40))
	f.Fuzz(func(t *testing.T, report []byte) {
		first, second := make(map[topic]int), make(map[topic]int)
		if _, err := readReport(report, func(t topic, n int) { first[t] = n }); err != nil {
			return
		}
		again := []byte{reportComplete}
		for t, n := range first {
			again = appendSubscription(again, t, n)
		}
		if _, err := readReport(again, func(t topic, n int) { second[t] = n }); err != nil || !maps.Equal(first, second) {
			t.Errorf("got %v (%v), want %v", second, err, first)
		}
	})
}
