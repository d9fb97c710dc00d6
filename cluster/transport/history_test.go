package transport

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
)

// fakeHistory describes a request by its term, and refuses the summary "13".
type fakeHistory struct {
	mu      sync.Mutex
	checked []string
}

func (*fakeHistory) Describe(req any) []byte {
	term, _ := TermOf(req)
	return fmt.Append(nil, term)
}

func (h *fakeHistory) Check(_ string, _ any, summary []byte) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.checked = append(h.checked, string(summary)); string(summary) == "13" {
		return errors.New("another history")
	}
	return nil
}

func TestSummariesPrecedeRequests(t *testing.T) {
	history := new(fakeHistory)
	_, n1, n2 := pair(t, func(n *Transport) { n.cfg.History = history })
	follow(t, n2)
	heartbeat := func(term uint64) error {
		return n1.Raft().AppendEntries("node2", "node2", &raft.AppendEntriesRequest{Term: term}, new(raft.AppendEntriesResponse))
	}
	vote := func(term uint64) error {
		return n1.Raft().RequestVote("node2", "node2", &raft.RequestVoteRequest{Term: term}, new(raft.RequestVoteResponse))
	}
	mustEcho(t, n1, "node2")
	if err := heartbeat(13); err == nil || n1.SharesHistory("node2") {
		t.Errorf("got %v and a shared history = %v, want a refusal", err, n1.SharesHistory("node2"))
	}
	wait(t, "the refused stream is replaced", func() bool { return heartbeat(1) == nil })
	if err := errors.Join(heartbeat(1), vote(2), vote(2), heartbeat(2), heartbeat(2)); err != nil || !n1.SharesHistory("node2") {
		t.Errorf("got %v and a shared history = %v, want no refusal", err, n1.SharesHistory("node2"))
	}
	history.mu.Lock()
	if want := []string{"13", "1", "2", "2", "2"}; !slices.Equal(history.checked, want) {
		t.Errorf("got the summaries %q, want %q", history.checked, want)
	}
	history.mu.Unlock()
	if n2.Isolate(); heartbeat(2) == nil {
		t.Error("an isolated node has accepted a request")
	}
	mustEcho(t, n1, "node2")
}
