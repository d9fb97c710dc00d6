package fsm

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

// A forwarded proposal takes effect only in its ticket's term, on every replica. Older entry
// versions have no tickets.
func TestTicketIsForOneTerm(t *testing.T) {
	for _, tt := range []struct {
		version uint16
		term    uint64
		want    string
	}{
		{feature.Forwarding, 2, "$1 1"}, {feature.Forwarding, 1, "$-1"}, {feature.Forwarding, 3, "$-1"}, {feature.Forwarding - 1, 1, "$1 1"},
	} {
		r := newRig(t)
		other := follower{Machine: r.copy()}
		b := &entry.Batch{Version: tt.version, Now: start, Proposals: []entry.Proposal{
			{Ticket: entry.Ticket{Term: tt.term, Number: 7}, Commands: writes("INCR n")},
		}}
		at := Position{Index: 2, Term: 2}
		other.apply(t, at, entry.Append(nil, b))
		r.m.Apply(at, b, nil)
		if got, _ := r.read(start, "GET n"); got != tt.want || r.m.Digest() != other.Digest() {
			t.Errorf("%+v: got %q, or the replicas differ", tt, got)
		}
	}
}
