//go:build integration

package sharding

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A relayed is a cluster in which the commands from home for the key {g2}k pass through relay, a follower of g2.
type relayed struct {
	t           *testing.T
	g2          *proc.Cluster
	home, relay *proc.Node
}

func newRelayed(t *testing.T, s *proc.Sharded) *relayed {
	r := &relayed{t: t, home: s.Home.Nodes[0], g2: s.Groups["g2"]}
	awaitReply(t, r.g2.Leader(), "OK", "CONFIG", "SET", "slowlog-log-slower-than", "0")
	return r
}

// findRelay sends writes on c until one passes through a follower.
func (r *relayed) findRelay(c plain) {
	proc.Eventually(r.t, proc.Timeout, "a relay", func() error {
		value := fmt.Sprintf("probe-%d", time.Now().UnixNano())
		c.send("SET {g2}k " + value)
		c.next()
		for _, n := range r.g2.Nodes {
			if n != r.g2.Leader() && replyLacks(n, value, "RAFT.NODE", "SLOWLOG", "GET", "100") == nil {
				r.relay = n
				return nil
			}
		}
		return errors.New("no follower has seen the write")
	})
}

// overwriteAndResume writes the key again, and checks that the paused relay does not undo that when it resumes.
func (r *relayed) overwriteAndResume() {
	awaitReply(r.t, r.home, "OK", "SET", "{g2}k", "paid")
	r.relay.Signal(syscall.SIGCONT)
	for range 20 { // whatever the relay still holds is ahead of these
		awaitReply(r.t, r.relay, "OK", "SET", "{g2}other", "v")
	}
	if got := r.relay.MustDo("GET", "{g2}k"); got != "paid" {
		r.t.Errorf("got %v, want paid", got)
	}
}

// untilUnknown repeats an attempt that reports whether it got UNKNOWN. On a busy machine, the router may choose another relay
// at any time.
func (r *relayed) untilUnknown(attempt func(plain) bool) {
	for range 5 {
		c := dialPlain(r.t, r.home)
		if r.findRelay(c); attempt(c) {
			return
		}
		r.relay.Signal(syscall.SIGCONT)
	}
	r.t.Fatal("no pause has caused UNKNOWN")
}

// A paused node finds routed commands in its socket when it resumes.
func testRoutedUnknownDoesNotOverwriteLaterWrites(t *testing.T, s *proc.Sharded) {
	r := newRelayed(t, s)
	r.untilUnknown(func(c plain) bool {
		r.relay.Signal(syscall.SIGSTOP)
		return setPendingByRESP(r, c)
	})
	r.overwriteAndResume()
}

// A node is paused while it forwards a routed write to a leader that never logs it. It resends the write when it resumes.
func testRoutedUnknownIsNotForwardedAgain(t *testing.T, s *proc.Sharded) {
	for name, set := range map[string]func(*relayed, plain) bool{"RESP": setPendingByRESP, "HTTP": setPendingByHTTP} {
		t.Run(name, func(t *testing.T) {
			r := newRelayed(t, s)
			r.untilUnknown(func(c plain) bool {
				leader, killed := r.g2.Leader(), make(chan struct{})
				leader.Signal(syscall.SIGSTOP)
				go func() {
					defer close(killed)
					time.Sleep(300 * time.Millisecond) // the input: long enough to forward, and too short for an election
					r.relay.Signal(syscall.SIGSTOP)
					leader.Kill()
				}()
				unknown := set(r, c)
				<-killed
				leader.Start()
				return unknown
			})
			r.overwriteAndResume()
			r.g2.WaitVoters(3)
		})
	}
}

func TestWritesPassBetweenReleases(t *testing.T) {
	t.Parallel()
	checkWritesPassBetween(t, proc.BuildPrevious(t))
}

// checkWritesPassBetween checks that each hop works if either end runs an older binary.
func checkWritesPassBetween(t *testing.T, older string) {
	startMixed := func(flags ...string) *proc.Cluster {
		c := startWith(t, older, 2, append(flags, "--follower-mode", "forward", "--leader-wait", "30s")...)
		restartWith(c.Nodes[1], proc.Build(t))
		return c
	}
	home := startMixed()
	s := proc.ShardedOf(t, home)
	writeEverywhere := func() {
		for leader := range 2 {
			for _, g := range s.Groups {
				awaitReply(t, g.Nodes[leader], "OK", "RAFT.TRANSFER", g.Nodes[leader].ID)
			}
			for _, g := range s.Groups {
				for _, n := range g.Nodes {
					awaitReply(t, n, "OK", "CONFIG", "SET", "maxmemory", fmt.Sprint(900+leader, "mb"))
					awaitReply(t, n, "OK", "SET", "{home}k", "v")
					awaitReply(t, n, "OK", "SET", "{g2}k", "v")
				}
			}
		}
	}
	writeEverywhere()
	s.Groups["g2"] = startMixed("--group", "g2")
	s.Admin("RAFT.GROUP", "ADD", "g2", s.Groups["g2"].Nodes[0].Raft)
	for name := range s.Groups {
		s.Move(resp.Slot(name), resp.Slot(name), name)
	}
	writeEverywhere()
}

func setPendingByRESP(_ *relayed, c plain) (unknown bool) {
	c.send("SET {g2}k pending")
	return strings.HasPrefix(c.next(), "UNKNOWN")
}

func setPendingByHTTP(r *relayed, _ plain) (unknown bool) {
	client, done := r.home.HTTPClient()
	defer done()
	client.Timeout = proc.Timeout
	put, err := http.NewRequest(http.MethodPut, r.home.URL("/key/%7Bg2%7Dk"), strings.NewReader("pending"))
	proc.Must(r.t, err)
	response, err := client.Do(put)
	proc.Must(r.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	proc.Must(r.t, err)
	return response.StatusCode == http.StatusInternalServerError && strings.Contains(string(body), `"unknown"`)
}
