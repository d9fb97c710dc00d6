package server

import (
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// After READONLY, a follower serves a blocked XREAD from its own state.
func TestXReadWaitsOnFollower(t *testing.T) { simulate(t, testXReadWaitsOnFollower) }

func testXReadWaitsOnFollower(t *testing.T) {
	s := newTestServer(t)
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	s.fake.applyAsFollower("XADD k 1-1 f old")
	entryOf := func(key, id, value string) string {
		return "*1\r\n*2\r\n$1\r\n" + key + "\r\n*1\r\n*2\r\n$3\r\n" + id + "\r\n*2\r\n$1\r\nf\r\n$3\r\n" + value + "\r\n"
	}
	c, other := s.dial(), s.dial()
	c.roundTrip("XREAD BLOCK 0 STREAMS k $\r\n", "-MOVED 7629 127.0.0.1:6380\r\n")
	c.roundTrip("READONLY\r\n", "+OK\r\n")
	c.roundTrip("XREAD BLOCK 0 STREAMS k 0\r\n", entryOf("k", "1-1", "old"))
	s.blocks(c, "ECHO hi\r\nXREAD BLOCK 0 STREAMS k l $ 5\r\nECHO after\r\n")
	c.expect("$2\r\nhi\r\n")
	s.fake.applyAsFollower("XADD other 7-1 f new")
	s.fake.applyAsFollower("XADD l 3-1 f new") // ID is not above 5
	s.fake.applyAsFollower("XADD k 2-1 f new")
	c.expect(entryOf("k", "2-1", "new") + "$5\r\nafter\r\n")

	c.roundTrip("XREAD BLOCK 20 STREAMS k $\r\n", "*-1\r\n")
	id := c.id()
	s.blocks(c, "XREAD BLOCK 0 STREAMS k $\r\n")
	other.roundTrip("CLIENT UNBLOCK "+id+" ERROR\r\n", ":1\r\n")
	c.expect("-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n")
	s.blocks(c, "XREAD BLOCK 50 STREAMS k $\r\n")
	s.fake.set(func(f *fake) { f.barrierErr = api.ErrNoLeader }) // this node may have missed an entry
	c.expectEOF()
}

// All blocked readers are served, including those that arrive concurrently.
func TestManyReadersWait(t *testing.T) {
	s := newTestServer(t)
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	var all []*client
	for range 50 {
		c := s.dial()
		c.send("READONLY\r\nXREAD BLOCK 0 STREAMS k 0\r\n")
		all = append(all, c)
		if len(all) == 25 {
			s.fake.applyAsFollower("XADD k 1-1 f v")
		}
	}
	for _, c := range all {
		c.readUntil("$1\r\nv\r\n")
		if got := c.seen.String(); !strings.HasPrefix(got, "+OK\r\n*1\r\n") {
			t.Fatalf("got %q", got)
		}
	}
}

// A watch that outlived its command would keep polling the leader.
func TestServedXReadStopsWatching(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := newTestServer(t)
		s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
		c := s.dial()
		c.roundTrip("READONLY\r\n", "+OK\r\n")
		s.blocks(c, "XREAD BLOCK 0 STREAMS k $\r\n")
		s.fake.applyAsFollower("XADD k 1-1 f v")
		c.expect("*1\r\n*2\r\n$1\r\nk\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n")
		s.fake.set(func(f *fake) { f.followers = 0 })
		time.Sleep(time.Minute)
		s.fake.set(func(f *fake) {
			if f.followers != 0 {
				t.Errorf("got %d read barriers after the reply, want none", f.followers)
			}
		})
	})
}

// As in Redis, a reader gets an entry that the next command deletes, but not one that its own command trims.
func TestXReadOnFollowerSeesEachCommand(t *testing.T) {
	s := newTestServer(t)
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	c := s.dial()
	c.roundTrip("READONLY\r\n", "+OK\r\n")
	s.blocks(c, "XREAD BLOCK 0 STREAMS k k $ $\r\nECHO after\r\n")
	s.fake.applyAsFollower("XADD k MAXLEN 0 1-1 f v")
	s.fake.applyAsFollower("XADD k 2-1 f v", "XDEL k 2-1") // in one log entry
	const stream = "*2\r\n$1\r\nk\r\n*1\r\n*2\r\n$3\r\n2-1\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n"
	c.expect("*2\r\n" + stream + stream + "$5\r\nafter\r\n")
}

// Apply does not build a long reply. The client reads after the entry, and finds what is there by then.
func TestLongXReadOnFollowerRunsAfterTheEntry(t *testing.T) {
	s := newTestServer(t)
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	for range 5 {
		s.fake.applyAsFollower("XADD long * f " + strings.Repeat("v", 1<<20))
	}
	c := s.dial()
	c.roundTrip("READONLY\r\n", "+OK\r\n")
	s.blocks(c, "XREAD BLOCK 0 STREAMS k 0\r\n")
	s.fake.applyAsFollower("RENAME long k", "RENAME k long", "XADD k 1-1 f v")
	c.expect("*1\r\n*2\r\n$1\r\nk\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n")

	s.blocks(c, "XREAD BLOCK 0 STREAMS k $\r\n")
	s.fake.applyAsFollower("RENAME long k")
	c.expect("*1\r\n*2\r\n$1\r\nk\r\n*5\r\n")
}
