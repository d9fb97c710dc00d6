package cluster

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// A follower passes the leader's refusal on to its client. Only unrecognized errors become unknown
// outcomes.
func TestForwardedRefusals(t *testing.T) { simulate(t, testForwardedRefusals) }
func testForwardedRefusals(t *testing.T) {
	nodes := trio(t)
	leader, follower := nodes[0], nodes[1]
	eventually(t, "n1 leads", func() bool { _, ok := leader.leadership.Serving(); return ok })
	for _, c := range []struct{ refusal, want error }{
		{api.ErrDiskFull, api.ErrDiskFull},
		{fmt.Errorf("on its way: %w", api.ErrTooLarge), api.ErrTooLarge},
		{&api.RefusedError{Reason: "no"}, &api.RefusedError{Reason: "no"}},
		{api.ErrUnknownOutcome, api.ErrUnknownOutcome},
		{errors.New("something else"), api.ErrUnknownOutcome},
	} {
		leader.refusal.Store(&c.refusal)
		_, err := follower.Forward(background(t), api.Caller{Proto: 2}, words("FLUSHALL"))
		if fmt.Sprint(err) != c.want.Error() {
			t.Errorf("the leader said %q, the follower says %v, want %q", c.refusal, err, c.want)
		}
		var refused *api.RefusedError
		if !errors.Is(err, c.want) && !errors.As(err, &refused) {
			t.Errorf("the leader said %q, the follower says another error of that text", c.refusal)
		}
	}
}

// An older leader refuses a command if its queue is full. The follower sends it again, for longer than it waits for a leader.
func TestForwardOutwaitsOverloadedLeader(t *testing.T) {
	simulate(t, testForwardOutwaitsOverloadedLeader)
}
func testForwardOutwaitsOverloadedLeader(t *testing.T) {
	nodes := trio(t)
	leader, follower := nodes[0], nodes[1]
	eventually(t, "n1 leads", func() bool { _, ok := leader.leadership.Serving(); return ok })
	leader.refusal.Store(&api.ErrOverloaded)
	time.AfterFunc(2*follower.commandForwarder.LeaderWait, func() { leader.refusal.Store(nil) })
	reply, err := follower.Forward(t.Context(), api.Caller{Proto: 2}, words("SET forwarded 1"))
	if string(reply) != "+OK\r\n" || err != nil || leader.refused.Load() == 0 {
		t.Errorf("got %q and %v after %d refusals, want OK", reply, err, leader.refused.Load())
	}
}

// A leader that is stopping does nothing: the command waits for the next leader.
func TestForwardRetriesAtNextLeader(t *testing.T) {
	simulate(t, testForwardRetriesAtNextLeader)
}
func testForwardRetriesAtNextLeader(t *testing.T) {
	for _, refusal := range []error{api.ErrShutdown, api.ErrRemoved} {
		nodes := trio(t)
		leader, follower := nodes[0], nodes[1]
		eventually(t, "n1 leads", func() bool { _, ok := leader.leadership.Serving(); return ok })
		leader.refusal.Store(&refusal)
		done := make(chan error, 1)
		go func() {
			reply, err := follower.Forward(background(t), api.Caller{Proto: 2}, words("SET forwarded 1"))
			if err == nil && string(reply) != "+OK\r\n" {
				err = fmt.Errorf("reply %q", reply)
			}
			done <- err
		}()
		eventually(t, "the leader refused it", func() bool { return leader.refused.Load() > 0 })
		if err := leader.Transfer(background(t), "n3"); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Errorf("%v: %v", refusal, err)
		}
	}
}
