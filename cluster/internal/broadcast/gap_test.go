package broadcast

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/interest"
)

// disconnect implements Options.Gap.
func (n *subscribedNode) disconnect(gap api.Gap) {
	n.tableMu.Lock()
	defer n.tableMu.Unlock()
	for t := range n.topics {
		if !gap(t.Kind, t.Name) {
			continue
		}
		delete(n.topics, t)
		if n.lost = append(n.lost, t.Name); n.watcher != nil {
			n.watcher.Changed(api.Subscription{Kind: t.Kind, Name: t.Name})
		}
	}
}

// subscribe adds channels, and patterns that end with a star.
func (n *subscribedNode) subscribe(names ...string) {
	for _, name := range names {
		kind := api.ChannelSubscription
		if strings.HasSuffix(name, "*") {
			kind = api.PatternSubscription
		}
		n.set(kind, name, 1)
	}
}

func (n *subscribedNode) wantLost(want ...string) {
	n.t.Helper()
	synctest.Wait()
	n.tableMu.Lock()
	defer n.tableMu.Unlock()
	if slices.Sort(n.lost); !slices.Equal(n.lost, want) {
		n.t.Errorf("%s disconnected the subscribers of %q, want %q", n.id, n.lost, want)
	}
}

func (n *subscribedNode) post(channel string) {
	n.Post(api.Message{Channel: []byte(channel)})
	synctest.Wait()
}

// throttledEnd takes delay for each frame.
type throttledEnd struct {
	*end
	delay atomic.Int64
}

func (e *throttledEnd) Receive() (uint8, []byte, error) {
	code, body, err := e.end.Receive()
	for began := time.Now(); time.Since(began) < time.Duration(e.delay.Load()); {
		time.Sleep(time.Millisecond)
	}
	return code, body, err
}

// A busy channel costs a quiet one nothing. Its own subscribers are disconnected if its publisher cannot wait for them.
func TestBusyChannel(t *testing.T) {
	const messages, stopped = 100, time.Hour
	payload := make([]byte, 1<<20)
	for _, tt := range []struct {
		name             string
		subscribed, post bool
		delay            time.Duration // of the follower, for each frame
		minWait, maxWait time.Duration
		lost             []string
	}{
		{name: "no subscriber", delay: stopped},
		{name: "healthy follower", subscribed: true, delay: 100 * time.Millisecond, minWait: 5 * time.Second, maxWait: time.Minute},
		{"slow follower", true, false, 3 * time.Second, maxGrace, 2 * maxGrace, []string{"b*", "busy"}},
		{"stopped follower", true, false, stopped, maxGrace, maxGrace, []string{"b*", "busy"}},
		{name: "scripts", subscribed: true, post: true, delay: stopped, lost: []string{"b*", "busy"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b, got := newSubscribedNode(t, "a"), newSubscribedNode(t, "b"), make(map[string]int)
				a.Deliver, b.Deliver = func([]api.Message) {}, func(ms []api.Message) { got[string(ms[0].Channel)]++ }
				a.Lead(1, always, nil)
				ours, theirs := feed("b", "a")
				defer ours.Close()
				link := &throttledEnd{end: ours}
				go a.Accept(theirs)
				go b.Follow(link, 1)
				if b.subscribe("quiet", "q*"); tt.subscribed {
					b.subscribe("busy", "b*")
				}
				link.delay.Store(int64(tt.delay))
				began := time.Now()
				for range messages {
					if m := (api.Message{Channel: []byte("busy"), Payload: payload}); tt.post {
						a.Post(m)
					} else if err := a.Publish(t.Context(), []api.Message{m}); err != nil {
						t.Fatal(err)
					}
					a.post("quiet")
				}
				if waited := time.Since(began); waited < tt.minWait || waited > tt.maxWait || theirs.Queued() > interest.MinLimit {
					t.Errorf("waited %v and queued %d bytes, want %v to %v", waited, theirs.Queued(), tt.minWait, tt.maxWait)
				}
				link.delay.Store(0)
				time.Sleep(time.Second)
				b.wantLost(tt.lost...)
				if got["quiet"] != messages || (got["busy"] == messages) != (tt.subscribed && tt.lost == nil) {
					t.Errorf("got %v of %d messages each", got, messages)
				}
			})
		})
	}
}

// A follower that rejoins disconnects exactly the subscribers that have missed a message, and before any later one.
func TestGapAfterRejoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newSubscribedNode(t, "a"), newSubscribedNode(t, "b")
		a.Lead(1, always, nil)
		f, ended := b.follow(a.node, 1)
		b.subscribe("early", "missed", "m*", "q*")
		a.post("early")
		f.Close()
		<-ended
		b.subscribe("new")
		for _, channel := range []string{"missed", "other", "new"} {
			a.post(channel)
		}
		b.follow(a.node, 1)
		b.wantLost("m*", "missed", "new")
		b.subscribe("missed")
		a.post("missed")
		b.want(t, "early=/0", "missed=/0")
	})
}

// A leader that has forgotten some channels disconnects everyone at a node that was away, but not at one that was only idle.
func TestGapBeyondTheHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, away, idle := threeNodes(t)
		away.subscribe("quiet")
		idle.subscribe("quiet")
		a.Drop(func(id string) bool { return id == away.id })
		for i := range 5 {
			a.post(fmt.Sprint(i, strings.Repeat("x", maxGeneration/2)))
		}
		a.Drop(func(string) bool { return true })
		synctest.Wait()
		away.follow(a.node, 1)
		idle.follow(a.node, 1)
		away.wantLost("quiet")
		idle.wantLost()
	})
}

func TestGapsAcrossFailover(t *testing.T) {
	for _, tt := range []struct {
		name          string
		dropped, late bool // c loses its feed before the failover; it joins after the next leader's first message
		leads         bool // c is the next leader
		lost          []string
	}{
		{name: "failover alone"},
		{name: "late join", late: true, lost: []string{"news"}},
		{name: "left behind", dropped: true, lost: []string{"news", "quiet"}},
		{name: "the next leader was left behind", dropped: true, leads: true, lost: []string{"news", "quiet"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b, c := threeNodes(t)
				b.subscribe("news", "quiet")
				c.subscribe("news", "quiet")
				a.post("news")
				a.Drop(func(id string) bool { return tt.dropped && id == "c" })
				a.post("news")
				a.post("other")
				a.Hub.mu.Lock()
				for _, f := range a.followers { // as if the process had died
					f.Close()
				}
				a.lead = nil
				a.Hub.mu.Unlock()
				synctest.Wait()
				leader, follower := b, c
				if tt.leads {
					leader, follower = c, b
				}
				leader.Lead(3, always, []string{follower.id})
				if leader.post("news"); tt.late {
					time.Sleep(maxGrace)
				}
				follower.follow(leader.node, 3)
				b.wantLost()
				c.wantLost(tt.lost...)
			})
		})
	}
}

// A message that never reaches the leader is lost for the subscribers on all nodes.
func TestGapOnTheWayToTheLeader(t *testing.T) {
	for name, lose := range map[string]func(b *subscribedNode){
		"no leader in time": func(b *subscribedNode) {
			b.post("lost")
			time.Sleep(b.Timeout)
		},
		"full queue": func(b *subscribedNode) {
			b.Post(api.Message{Channel: []byte("lost"), Payload: make([]byte, interest.MinLimit/2)})
			b.post("lost")
			b.post("quiet")
		},
		"broken feed": func(b *subscribedNode) {
			ours, theirs := feed("b", "a")
			go b.Follow(ours, 1)
			_ = theirs.Send(codeWelcome, welcome{}.encode())
			b.post("lost")
			time.Sleep(2 * b.Timeout)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b, c := newSubscribedNode(t, "a"), newSubscribedNode(t, "b"), newSubscribedNode(t, "c")
				a.Lead(1, always, nil)
				c.follow(a.node, 1)
				a.subscribe("l*", "quiet")
				c.subscribe("lost", "q*")
				lose(b)
				synctest.Wait()
				b.follow(a.node, 1)
				a.wantLost("l*")
				c.wantLost("lost")
			})
		})
	}
}

// Each gap makes a node check all its subscriptions, so the channels that are lost together share one.
func TestLostChannelsShareOneGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := newSubscribedNode(t, "a"), newSubscribedNode(t, "b"), newSubscribedNode(t, "c")
		var gaps atomic.Int32
		for _, n := range []*subscribedNode{a, c} {
			n.Gap = func(gap api.Gap) {
				gaps.Add(1)
				n.disconnect(gap)
			}
		}
		a.Lead(1, always, nil)
		c.follow(a.node, 1)
		lost := strings.Split("0123456789", "")
		a.subscribe("quiet", "7*")
		c.subscribe(append(lost, "quiet")...)
		for _, channel := range lost {
			b.post(channel)
		}
		time.Sleep(2 * b.Timeout)
		b.follow(a.node, 1)
		a.wantLost("7*")
		if c.wantLost(lost...); gaps.Load() != 2 {
			t.Errorf("got %d gaps, want one for each node", gaps.Load())
		}
	})
}

// A message that is lost between a follower's welcome and its first report is a gap there too.
func TestGapDuringAJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := newSubscribedNode(t, "a"), newSubscribedNode(t, "b"), newSubscribedNode(t, "c")
		a.Lead(1, always, nil)
		c.subscribe("lost", "quiet")
		b.post("lost")
		time.Sleep(2 * b.Timeout)
		ours, theirs := feed("c", "a")
		defer ours.Close()
		link := &throttledEnd{end: ours}
		link.delay.Store(int64(time.Second))
		go a.Accept(theirs)
		go c.Follow(link, 1)
		synctest.Wait()
		b.follow(a.node, 1)
		synctest.Wait()
		link.delay.Store(0)
		time.Sleep(time.Second)
		c.wantLost("lost")
	})
}

// The timeout of a posted message does not keep the message in memory after its echo.
func TestEchoFreesAPostedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, b, _ := threeNodes(t)
		held := new([1 << 10]byte)
		freed := weak.Make(held)
		b.Post(api.Message{Channel: []byte("news"), OnDelivery: func(int) { held[0]++ }})
		synctest.Wait()
		if runtime.GC(); freed.Value() != nil {
			t.Error("the message is still in memory")
		}
	})
}

// An older leader cannot say what a follower has missed.
func TestGapUnderAnOlderLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newSubscribedNode(t, "a"), newSubscribedNode(t, "b")
		b.subscribe("news")
		for _, step := range []struct {
			term uint64
			lost []string
		}{{1, nil}, {2, nil}, {2, []string{"news"}}} {
			a.Lead(step.term, always, nil)
			ours, theirs := feed("b", "a")
			go a.Accept(theirs)
			go b.Follow(olderEnd{ours}, step.term)
			b.wantLost(step.lost...)
			ours.Close()
			synctest.Wait()
		}
	})
}

// A follower's publisher waits for another follower's queue, but not for so long that its own feed would count as dead.
func TestPublisherAtAFollowerWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := newSubscribedNode(t, "a"), newSubscribedNode(t, "b"), newSubscribedNode(t, "c")
		discard, got := func([]api.Message) {}, 0
		a.Deliver, b.Deliver, c.Deliver, b.Timeout = discard, discard, func([]api.Message) { got++ }, 0
		a.Lead(1, always, nil)
		b.follow(a.node, 1)
		ours, theirs := feed("c", "a")
		defer ours.Close()
		link := &throttledEnd{end: ours}
		go a.Accept(theirs)
		go c.Follow(link, 1)
		c.subscribe("busy")
		link.delay.Store(int64(maxGrace / 4))
		m := api.Message{Channel: []byte("busy"), Payload: make([]byte, 1<<20), CountRemote: true}
		const backlog = 20
		for range backlog {
			a.Post(m)
		}
		began, ms := time.Now(), []api.Message{m}
		if err := b.Publish(t.Context(), ms); err != nil || ms[0].Remote != 1 || time.Since(began) != maxGrace {
			t.Errorf("got %d receivers after %v (%v), want 1 after %v", ms[0].Remote, time.Since(began), err, maxGrace)
		}
		link.delay.Store(0)
		time.Sleep(time.Second)
		if c.wantLost(); got != backlog+1 {
			t.Errorf("got %d messages, want %d", got, backlog+1)
		}
	})
}
