package repair

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/fsm"
)

func TestRebuildHasTimeForTheLostKeys(t *testing.T) {
	const size = 500 << 30
	r := &Rebuilder{Machine: fsm.New(), Divergence: new(Divergence)}
	r.Divergence.lost.Store(&lostKeys{cause: errors.New("damaged"), bytes: size})
	if got, want := r.timeout(), api.BulkTimeout(size); got < want {
		t.Errorf("got %v, want at least %v", got, want)
	}
}

// refusingLeadership fails each rebuild at its first step, and counts the attempts.
type refusingLeadership struct {
	Leadership
	attempts int
}

func (l *refusingLeadership) CheckRemoved() error {
	l.attempts++
	return api.ErrNoLeader
}

// RAFT.REBUILD or a snapshot from the leader can bring the keys back while RestoreLostKeys waits for its next attempt.
func TestNoRebuildOnceTheKeysAreBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leadership := new(refusingLeadership)
		r := &Rebuilder{
			State: new(replica.State), Tasks: &task.Group{Ctx: t.Context()}, Log: slog.New(slog.DiscardHandler),
			Divergence: new(Divergence), Leadership: leadership,
		}
		r.State.Raft.Store(new(replica.RaftNode))
		r.Divergence.lost.Store(&lostKeys{cause: errors.New("damaged")})
		go func() {
			synctest.Wait()
			r.Divergence.lost.Store(nil)
		}()
		r.RestoreLostKeys()
		if leadership.attempts != 0 {
			t.Errorf("got %d attempts to rebuild a node that has its keys, want none", leadership.attempts)
		}
	})
}
