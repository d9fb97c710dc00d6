package events

import (
	"context"

	"github.com/raftkv/raftkv/fsm/system"
)

// Leadership is the part of the cluster node that WatchElections needs.
type Leadership interface {
	Leader() (m system.Member, self, ok bool)
	// Changed returns a channel that is closed when the leader may have changed.
	Changed() <-chan struct{}
}

// WatchElections records each change of leader that this node sees, until ctx is done. It does not
// log them, because the cluster node does.
func (t *Timeline) WatchElections(ctx context.Context, l Leadership) {
	for last := ""; ; {
		changed := l.Changed()
		switch leader, _, ok := l.Leader(); {
		case ok && leader.ID != "" && leader.ID != last:
			last = leader.ID
			t.Add(Event{Kind: Election, Text: last + " is the leader"})
		case !ok && last != "":
			t.Add(Event{Kind: Election, Text: last + " is no longer the leader"})
			last = ""
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
