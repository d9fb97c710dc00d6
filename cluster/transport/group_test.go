package transport

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

const kindGroupEcho Kind = 50

// startGroup starts the node1 of a cluster. It echoes group calls, and greets a group feed with the
// caller's cluster UUID.
func startGroup(t *testing.T, cluster, addr string, tweak ...func(*Transport)) *Transport {
	t.Helper()
	return start(t, newBook(), Identity{"node1", cluster}, addr, append(tweak, func(n *Transport) {
		n.HandleGroups(kindGroupEcho, func(_ context.Context, _ Peer, req []byte) ([]byte, error) { return req, nil })
		n.HandleFeeds(GroupMessages, func(f *Feed) {
			f.Send(1, []byte(f.Cluster()))
			f.Receive()
		})
	})...)
}

// startMemberOf starts another member of n's cluster.
func startMemberOf(t *testing.T, n *Transport) *Transport {
	t.Helper()
	b := newBook()
	b.set("node1", n.Addr())
	return start(t, b, Identity{"node2", n.Identity().Cluster}, "")
}

func mustCallGroup(t *testing.T, from, to *Transport, size int) {
	t.Helper()
	req := bytes.Repeat([]byte("x"), size)
	if got, err := from.CallGroup(callCtx(t), to.Addr(), kindGroupEcho, req); err != nil || !bytes.Equal(got, req) {
		t.Fatalf("CallGroup = %d bytes, %v; want %d bytes", len(got), err, size)
	}
}

func mustOpenGroupFeed(t *testing.T, from, to *Transport) {
	t.Helper()
	f, err := from.OpenGroupFeed(callCtx(t), to.Addr(), to.Identity())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.Close)
	if _, got, err := f.Receive(); err != nil || string(got) != from.Identity().Cluster {
		t.Fatalf("Receive = %q, %v; want %s", got, err, from.Identity().Cluster)
	}
}

func groupLinks(n *Transport) int {
	return countLinks(n, func(l *link) bool { return l.stream.forGroups() })
}

func TestGroupWithTheSameNodeIDIsNoMember(t *testing.T) {
	onBothNetworks(t, func(t *testing.T) {
		watch := func(n *Transport) {
			n.cfg.OnClaimed = func(Peer) { t.Error("OnClaimed was called") }
			n.cfg.OnDisconnect = func(string) { t.Error("OnDisconnect was called") }
			n.cfg.OnAddress = func(_, _ string) { t.Error("OnAddress was called") }
		}
		a, b := startGroup(t, "A", "", watch), startGroup(t, "B", "", watch)
		mustCallGroup(t, a, b, 1)
		mustCallGroup(t, a, b, 2*maxIntroRequest)
		mustOpenGroupFeed(t, a, b)
		a.Drop("node1")
		if got := groupLinks(a); got != 2 || b.HasInbound("node1") {
			t.Errorf("%d connections, HasInbound = %v; want 2, false", got, b.HasInbound("node1"))
		}
		_, err := a.OpenGroupFeed(callCtx(t), b.Addr(), Identity{"node1", "C"})
		wantRefusal(t, err, RefusedCluster)
		_, err = a.OpenGroupFeed(callCtx(t), b.Addr(), Identity{"node2", "B"})
		wantRefusal(t, err, RefusedReceiver)
	})
}

func TestGroupStreamsIgnoreDataDirectories(t *testing.T) {
	strict := func(n *Transport) {
		n.cfg.Dir = func() string { return "dir" }
		n.cfg.OwnsDir = func(_, _ string) bool { return false }
	}
	a, b := startGroup(t, "A", "", strict), startGroup(t, "B", "", strict)
	mustCallGroup(t, a, b, 1)
	mustOpenGroupFeed(t, a, b)
}

func TestGroupHandlersAreSeparate(t *testing.T) {
	const kindInline = kindGroupEcho + 1
	a, b := startGroup(t, "A", ""), startGroup(t, "B", "")
	b.HandleInline(kindInline, bytes.Clone)
	for _, k := range []Kind{kindEcho, kindIntro, kindInline} {
		if _, err := a.CallGroup(callCtx(t), b.Addr(), k, nil); !errors.Is(err, ErrMembersOnly) {
			t.Errorf("CallGroup of kind %d: %v, want ErrMembersOnly", k, err)
		}
	}
	if _, _, err := a.CallAddr(callCtx(t), b.Addr(), kindGroupEcho, nil); !errors.Is(err, ErrMembersOnly) {
		t.Errorf("CallAddr: %v, want ErrMembersOnly", err)
	}
	if _, err := startMemberOf(t, b).Call(callCtx(t), "node1", kindGroupEcho, nil); !errors.Is(err, ErrMembersOnly) {
		t.Errorf("Call: %v, want ErrMembersOnly", err)
	}
}

func TestGroupLimits(t *testing.T) {
	full := startGroup(t, "F", "", func(n *Transport) { n.limits.maxGroupStreams, n.limits.maxInbound = 1, 1 })
	a, b := startGroup(t, "A", ""), startGroup(t, "B", "")
	mustOpenGroupFeed(t, a, full)
	mustCallGroup(t, a, full, 1)
	_, err := b.CallGroup(callCtx(t), full.Addr(), kindGroupEcho, nil)
	wantRefusal(t, err, RefusedFull)
	_, err = b.OpenGroupFeed(callCtx(t), full.Addr(), full.Identity())
	wantRefusal(t, err, RefusedFull)
	mustEcho(t, startMemberOf(t, full), "node1")
	if _, err := a.CallGroup(callCtx(t), full.Addr(), kindGroupEcho, make([]byte, MaxMessage+1)); !errors.Is(err, ErrTooLarge) {
		t.Errorf("oversized request: %v, want ErrTooLarge", err)
	}
}

func TestGroupPoolForgetsIdleAddresses(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const kindSlow = kindGroupEcho + 1
		a, b, departed := startGroup(t, "A", ""), startGroup(t, "B", ""), startGroup(t, "C", "")
		mustCallGroup(t, a, departed, 1)
		departed.Close()
		synctest.Wait()
		if _, err := a.CallGroup(callCtx(t), departed.Addr(), kindGroupEcho, nil); !errors.Is(err, ErrNotSent) {
			t.Errorf("call to a closed port: %v, want ErrNotSent", err)
		}
		b.HandleGroups(kindSlow, func(context.Context, Peer, []byte) ([]byte, error) {
			time.Sleep(2 * a.limits.groupIdle)
			return nil, nil
		})
		if _, err := a.CallGroup(t.Context(), b.Addr(), kindSlow, nil); err != nil {
			t.Errorf("call that outlasts the idle timeout: %v", err)
		}
		time.Sleep(a.limits.groupIdle + time.Second)
		a.mu.Lock()
		entries := len(a.groupCalls.peers) + len(a.groupCalls.uses)
		a.mu.Unlock()
		if links := groupLinks(a) + groupLinks(b); entries != 0 || links != 0 {
			t.Errorf("%d pool entries and %d connections remain, want none", entries, links)
		}
		mustCallGroup(t, a, b, 1)
		mustCallGroup(t, a, startGroup(t, "D", departed.Addr()), 1)
	})
}
