package home

import (
	"context"
	"math"
	"time"

	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

const (
	// maxReport caps the sessions in one report, and so in one log entry.
	maxReport = 512
	// closeTimeout is how long RAFT.SESSION CLOSE waits for other groups. A group that misses the call
	// learns of the closed session with its next report.
	closeTimeout = 2 * time.Second
)

// NeedsLoan reports whether a command uses a session that this group must borrow first.
func (l *Link) NeedsLoan(decl *spec.Command, args [][]byte) (id uint64, needed bool) {
	if decl.Prefix == nil || decl.Prefix.Name != generic.NameOnce || l.state().IsHome() || !l.enrolled() {
		return 0, false
	}
	id, ok := generic.SessionID(args[1])
	l.Machine.ReadSessions(func(s *replycache.Store, now int64) { needed = ok && s.NeedsLoan(id, now) })
	return id, needed
}

// Borrow makes a session usable in this group. Its error is a resp.Error for the client.
func (l *Link) Borrow(ctx context.Context, id uint64) error {
	if at := l.borrowFailed.Load(); at != nil && time.Since(*at) < retryInterval { // a pipeline waits only once
		return resp.ErrHomeDown
	}
	switch alive, err := topicBorrow.Call(ctx, l.CallIdempotent, l.state().Self, replycache.Use{ID: id, Left: math.MaxInt64}); {
	case err != nil:
		if now := time.Now(); ctx.Err() == nil {
			l.borrowFailed.Store(&now)
		}
		return resp.ErrHomeDown
	case !alive:
		return resp.ErrNoSession
	}
	return nil
}

func (l *Link) handleBorrow(ctx context.Context, use replycache.Use) (alive bool, err error) {
	if use.Left == 0 { // the session was closed, which matters only if this group has it
		l.Machine.ReadSessions(func(s *replycache.Store, _ int64) { alive = !s.Unconfirmed(use.ID) })
		if !alive {
			return false, nil
		}
	}
	loans, err := l.report(ctx, []replycache.Use{use})
	return len(loans) == 1 && loans[0].Lifetime > 0, err
}

// announceClose notifies the other groups if a RAFT.SESSION call has closed a session. Those that have
// borrowed it then check with the home group.
func (l *Link) announceClose(ctx context.Context, args [][]byte) {
	call, _ := generic.ParseSession(args)
	if id, ok := generic.SessionID(call.Close); ok {
		ctx, cancel := context.WithTimeout(ctx, closeTimeout)
		defer cancel()
		l.eachGroup(func(group string) error {
			_, err := topicBorrow.Call(ctx, l.Groups.Call, group, replycache.Use{ID: id})
			return err
		})
	}
}

// reportSessions reports on all sessions that this leader's group has borrowed.
func (l *Link) reportSessions(ctx context.Context) error {
	for from := uint64(0); !l.state().IsHome() && l.Leads(); {
		var uses []replycache.Use
		l.Machine.ReadSessions(func(s *replycache.Store, now int64) { uses = s.Uses(from, maxReport, now) })
		if len(uses) == 0 {
			break
		}
		from = uses[len(uses)-1].ID + 1
		if _, err := l.report(ctx, uses); err != nil || from == 0 {
			return err
		}
	}
	return nil
}

// report sends uses to the home group, and commits the loans that it returns.
func (l *Link) report(ctx context.Context, uses []replycache.Use) ([]replycache.Loan, error) {
	loans, err := topicLend.Call(ctx, l.CallIdempotent, shard.Home, uses)
	if err != nil {
		return nil, err
	}
	return loans, l.commit(global.Step{Loans: loans})
}

func (l *Link) handleLend(_ context.Context, uses []replycache.Use) (loans []replycache.Loan, err error) {
	if err := l.commit(global.Step{Uses: uses}); err != nil { // also a read barrier
		return nil, err
	}
	l.Machine.ReadSessions(func(s *replycache.Store, now int64) {
		for _, use := range uses {
			loans = append(loans, s.Lend(use, now))
		}
	})
	return loans, nil
}
