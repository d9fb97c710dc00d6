package cluster

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/rpc"
)

// skewedClock is a wall clock with an adjustable offset.
type skewedClock struct{ by atomic.Int64 }

func (c *skewedClock) set(d time.Duration) { c.by.Store(int64(d)) }
func (c *skewedClock) now() time.Time      { return time.Now().Add(time.Duration(c.by.Load())) }

// number returns the number in a reply.
func number(t *testing.T, reply string) int64 {
	t.Helper()
	n, err := strconv.ParseInt(strings.Trim(reply, ":\r\n"), 10, 64)
	if err != nil {
		t.Fatalf("%q is no number", reply)
	}
	return n
}

// wantAbout fails the test unless the reply is a number from min to max.
func wantAbout(t *testing.T, what, reply string, min, max int64) {
	t.Helper()
	if n := number(t, reply); n < min || n > max {
		t.Errorf("%s = %d, want %d to %d", what, n, min, max)
	}
}

// checkTimes fails the test unless this node uses the true clock for absolute times.
func (tn *testNode) checkTimes(t *testing.T) {
	t.Helper()
	hour := time.Now().Unix() + 3600
	tn.write(t, fmt.Sprint("SET s v EXAT ", hour))
	if got := tn.read(t, "GET s"); got != "$1\r\nv\r\n" {
		t.Errorf("GET of a key that expires in an hour: %q", got)
	}
	wantAbout(t, "TTL of EXAT", tn.read(t, "TTL s"), 3595, 3600)
	wantAbout(t, "EXPIRETIME of EXAT", tn.read(t, "EXPIRETIME s"), hour, hour)
	tn.write(t, "SET e v")
	tn.write(t, fmt.Sprint("EXPIREAT e ", hour))
	wantAbout(t, "TTL of EXPIREAT", tn.read(t, "TTL e"), 3595, 3600)
	tn.write(t, "HSET h f v g v")
	tn.write(t, fmt.Sprint("HEXPIREAT h ", hour, " FIELDS 1 f"))
	if got := tn.read(t, "HEXPIRETIME h FIELDS 1 f"); got != fmt.Sprintf("*1\r\n:%d\r\n", hour) {
		t.Errorf("HEXPIRETIME = %q, want %d", got, hour)
	}
	tn.write(t, "SET soon v")
	tn.write(t, fmt.Sprint("PEXPIREAT soon ", time.Now().Add(time.Second).UnixMilli()))
	if got := tn.read(t, "GET soon"); got != "$1\r\nv\r\n" {
		t.Errorf("GET of a key that expires in a second: %q", got)
	}
	eventually(t, "the end of a key that was to live for a second", func() bool { return tn.read(t, "GET soon") == "$-1\r\n" })
	tn.write(t, "SET r v EX 1000")
	now := time.Now().Unix()
	wantAbout(t, "EXPIRETIME of EX", tn.read(t, "EXPIRETIME r"), now+999, now+1001)
	tn.write(t, "DEL x")
	id := tn.write(t, "XADD x * f v")
	ms, _, _ := strings.Cut(strings.Split(id, "\r\n")[1], "-")
	wantAbout(t, "XADD's id", ms, time.Now().UnixMilli()-2000, time.Now().UnixMilli()+100)
}

// The first leader's clock is a day ahead; the next leader's is correct.
func TestLeaderClockADayAhead(t *testing.T) { simulate(t, testLeaderClockADayAhead) }
func testLeaderClockADayAhead(t *testing.T) {
	var off skewedClock
	off.set(24 * time.Hour)
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	nodes[0].wall = off.now
	startTrio(t, nodes)
	nodes[0].write(t, "SET relative v EX 1000")
	nodes[0].stop(t)
	leader := leaderOf(t, nodes[1:])
	leader.checkTimes(t)
	wantAbout(t, "TTL of EX", leader.read(t, "TTL relative"), 980, 1000)
}

// A cold start takes the difference between the logged and the current wall time for downtime. The wrong time of the
// first node must therefore leave the log as soon as the others can outvote it.
func TestNewVotersCorrectTheLoggedTime(t *testing.T) { simulate(t, testNewVotersCorrectTheLoggedTime) }
func testNewVotersCorrectTheLoggedTime(t *testing.T) {
	var off skewedClock
	off.set(-24 * time.Hour)
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	nodes[0].wall = off.now
	startTrio(t, nodes)
	time.Sleep(200 * time.Millisecond) // simulated
	c := nodes[1].machine.Clocks()
	if wrong := time.Since(time.UnixMilli(c.Now + c.WallOffset)); wrong.Abs() > time.Minute {
		t.Errorf("the logged wall time is %v behind", wrong)
	}
}

// The clock is 30 days behind at the start, and then corrected.
func TestClockCorrectedByAMonth(t *testing.T) { simulate(t, testClockCorrectedByAMonth) }
func testClockCorrectedByAMonth(t *testing.T) {
	var off skewedClock
	off.set(-30 * 24 * time.Hour)
	a := newNode(t, "n1")
	a.wall = off.now
	a.run(t, "n1")
	a.write(t, "SET relative v EX 1000")
	off.set(0)
	eventually(t, "the right time in the log", func() bool { return a.ttlOf(t, time.Now().Add(time.Hour)) < 3700 })
	a.checkTimes(t)
	wantAbout(t, "TTL of EX", a.read(t, "TTL relative"), 980, 1000)
}

// ttlOf is the time to live, in seconds, of a key that expires at that time.
func (tn *testNode) ttlOf(t *testing.T, at time.Time) int64 {
	t.Helper()
	tn.write(t, fmt.Sprint("SET probe v PXAT ", at.UnixMilli()))
	return number(t, tn.read(t, "TTL probe"))
}

// A leader whose clock is stepped to a wrong time keeps using the correct time, logs a warning
// once, and gives up leadership.
func TestWrongClockYieldsLeadership(t *testing.T) { simulate(t, testWrongClockYieldsLeadership) }
func testWrongClockYieldsLeadership(t *testing.T) {
	var off skewedClock
	var log logText
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	nodes[0].wall, nodes[0].logs = off.now, &log
	startTrio(t, nodes)
	nodes[0].clockMonitor.SampleClocks()
	off.set(-24 * time.Hour)
	nodes[0].checkTimes(t)
	eventually(t, "another leader", func() bool { return leaderOf(t, nodes) != nodes[0] })
	leaderOf(t, nodes).checkTimes(t)
	off.set(0)
	nodes[0].clockMonitor.SampleClocks()
	if ahead, counts := nodes[0].clock.Compare(); ahead != 0 || !counts {
		t.Errorf("put right, it is ahead by %v, and counts: %t", ahead, counts)
	}
	if got := log.count("local clock disagrees"); got != 1 {
		t.Errorf("it said %d times that its clock is wrong, want once", got)
	}
}

// trioWithEstimateAhead returns a cluster that n2 has just begun to lead. In the term before, n3's
// estimate of the log time was a minute ahead of n2's.
func trioWithEstimateAhead(t *testing.T) []*testNode {
	var ahead skewedClock
	began := time.Now()
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	nodes[2].elapsed = func() time.Duration { return ahead.now().Sub(began) }
	startTrio(t, nodes)
	time.Sleep(5 * time.Second) // simulated; the followers sync their clocks
	ahead.set(time.Minute)
	must(t, nodes[0].Transfer(background(t), "n2"))
	return nodes
}

func TestLockSurvivesEstimateOfEarlierTerm(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trioWithEstimateAhead(t)
		nodes[1].write(t, "SET lock v PX 30000")
		must(t, nodes[1].Transfer(background(t), "n3"))
		wantAbout(t, "PTTL", nodes[2].read(t, "PTTL lock"), 29_000, 30_000)
	})
}

// A node with a slow wall clock misses a term, catches up from an old entry and leads at once.
func TestLogTimeAfterMissedTerm(t *testing.T) {
	for _, canSync := range []bool{true, false} {
		t.Run(fmt.Sprint("sync=", canSync), simulated(func(t *testing.T) {
			var slow skewedClock
			slow.set(-1500 * time.Millisecond)
			nodes := threeNodes(t)
			nodes[2].wall = slow.now
			links := clusterWithLinks(t, nodes...)
			time.Sleep(5 * time.Second) // simulated
			lock := func(on *testNode) (check func(on *testNode)) {
				on.write(t, "SET lock v PX 100000")
				ends := time.Now().Add(100 * time.Second)
				return func(on *testNode) {
					t.Helper()
					got, want := on.read(t, "PTTL lock"), time.Until(ends).Milliseconds()
					wantAbout(t, "PTTL", got, want-20, want+20)
				}
			}
			links.limitInto(2, 1)
			must(t, nodes[0].Transfer(background(t), "n2"))
			check := lock(nodes[1])
			time.Sleep(3 * time.Second)
			if !canSync {
				nodes[1].trans.HandleInline(rpc.KindFastReadIndex, func([]byte) []byte { return []byte("invalid") })
				// n1 answers first, and as an older binary would.
				nodes[0].trans.HandleInline(rpc.KindClock, func([]byte) []byte { return nodes[0].clockMonitor.HandleClock(nil) })
				nodes[1].trans.HandleInline(rpc.KindClock, func(req []byte) []byte {
					time.Sleep(5 * time.Millisecond)
					return nodes[1].clockMonitor.HandleClock(req)
				})
			}
			links.limitInto(2, 0)
			wantWithin(t, 30*time.Second, "n3 leads", func() bool { return nodes[1].Transfer(background(t), "n3") == nil })
			check(nodes[2])
			check = lock(nodes[2])
			must(t, nodes[2].Transfer(background(t), "n1"))
			check(nodes[0])
		}))
	}
}

func TestIdleFollowerSyncsInEachTerm(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trioWithEstimateAhead(t)
		time.Sleep(100 * time.Millisecond) // simulated
		if got := nodes[2].clock.Now() - nodes[1].clock.Now(); got < -10 || got > 0 {
			t.Errorf("the follower's log time is %d ms ahead of the leader's, want -10 to 0", got)
		}
	})
}
