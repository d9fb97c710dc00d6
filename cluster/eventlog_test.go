package cluster

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/peer"
)

// manualLog is an event log that the test drives.
type manualLog struct {
	*peer.EventLog
	lines logText
	clock time.Time
	read  int
}

func eventLogOf(tn *testNode) *manualLog {
	s := &manualLog{EventLog: &peer.EventLog{State: tn.Node.state, Tasks: tn.Node.tasks, Log: tn.Node.log, Timing: tn.Node.timing, Leadership: tn.leadership, Peers: tn.peers}, clock: time.Now()}
	s.Init()
	s.EventLog.Log = slog.New(slog.NewTextHandler(&s.lines, nil))
	return s
}

// later advances the clock, runs a check, and returns the new lines without timestamps.
func (s *manualLog) later(d time.Duration) string {
	s.clock = s.clock.Add(d)
	s.Check(s.clock)
	s.lines.mu.Lock()
	defer s.lines.mu.Unlock()
	text := s.lines.text.String()[s.read:]
	s.read = s.lines.text.Len()
	var all []string
	for line := range strings.Lines(text) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), "level=")
		all = append(all, line)
	}
	return strings.Join(all, "\n")
}

func (s *manualLog) want(t *testing.T, after time.Duration, words ...string) {
	t.Helper()
	got := s.later(after)
	for _, w := range words {
		if !strings.Contains(got, w) {
			t.Errorf("%q does not say %q", got, w)
		}
	}
	if len(words) == 0 && got != "" || strings.Count(got, "\n") > 0 {
		t.Errorf("it says %q", got)
	}
}

// The log has one line when a member goes down, one a minute while it is down, and one when it
// returns.
func TestEventLogReportsDeadMember(t *testing.T) { simulate(t, testEventLogReportsDeadMember) }
func testEventLogReportsDeadMember(t *testing.T) {
	nodes := trio(t)
	leader := leaderOf(t, nodes)
	there := func(id string, want bool) {
		t.Helper()
		eventually(t, id+" is there or not", func() bool {
			_, ok := leader.peers.Liveness.LastContact(id)
			return ok == want
		})
	}
	var others []*testNode
	for _, tn := range nodes {
		if tn != leader {
			others = append(others, tn)
			there(tn.cfg.NodeID, true)
		}
	}
	dead := others[0]
	id := dead.cfg.NodeID
	j := eventLogOf(leader)
	j.want(t, 0, "INFO", "leader elected", "leader="+leader.cfg.NodeID)
	j.want(t, time.Second)
	dead.stop(t)
	there(id, false)
	j.want(t, 0)
	j.want(t, 2*time.Second, "WARN", "is not responding", "member="+id, "refused")
	j.want(t, 30*time.Second)
	j.want(t, 31*time.Second, "WARN", "still down", "members="+id)
	j.want(t, 59*time.Second)
	dead.run(t, id)
	there(id, true)
	j.want(t, time.Second, "INFO", "is responding again", "member="+id)
	j.want(t, 2*time.Minute)

	// A graceful shutdown causes no warning unless the member stays down.
	eventually(t, "it knows the others", func() bool { return len(dead.state.Servers()) == 3 && dead.peers.Liveness.Alive(leader.cfg.NodeID) })
	dead.AnnounceShutdown(background(t))
	dead.stop(t)
	there(id, false)
	j.want(t, 0, "INFO", "shut down gracefully", "member="+id)
	j.want(t, 59*time.Second)
	j.want(t, 2*time.Second, "WARN", "still down")

	// Without a majority there is no leader, and one line says who is missing.
	others[1].stop(t)
	there(others[1].cfg.NodeID, false)
	eventually(t, "it leads no more", func() bool { _, _, ok := leader.Leader(); return !ok })
	j.want(t, time.Second)
	j.want(t, time.Minute, "WARN", "cluster has no leader", "--join set to", "answering="+leader.cfg.NodeID, id+": dial")
	j.want(t, 59*time.Second)
	j.want(t, 2*time.Second, "WARN", "cluster has no leader")
}
