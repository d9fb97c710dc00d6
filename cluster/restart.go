package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/transport"
)

// A leader that is killed and started again at once may have its port back before a follower
// finds it closed. So each process says that it is new. That is as good a sign as a refused
// connection (succession.go).

// tellRestart tells the members at these addresses that this process is new. wait returns when
// they have heard it, or after a moment. It must come before this process claims its place: from
// then on, its connections look like those of the process that led.
func (s *succession) tellRestart(addrs []string) (wait func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	late := time.AfterFunc(s.timing.heartbeat, cancel) // by then the timers decide
	var told sync.WaitGroup
	for _, addr := range addrs {
		told.Go(func() { _, _, _ = s.trans.CallAddr(ctx, addr, kindRestart, nil) }) // an older program does not know it
	}
	return func() {
		told.Wait()
		late.Stop()
		cancel()
	}
}

// answerRestart is the other side of tellRestart. The new process may be a copy of a leader that
// lives. Then that leader's connections stay open, and nothing follows.
func (s *succession) answerRestart(ctx context.Context, from transport.Peer, _ []byte) ([]byte, error) {
	gone, ok := s.reign()
	if !ok || gone.Leader != from.ID || from.Cluster != s.identity().Cluster {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.timing.turn)
	defer cancel()
	for ctx.Err() == nil { // the ends of the old connections may not have been read yet
		if s.vacant(gone) || s.witness(gone) {
			s.notice(from.ID)
			break
		}
		pause(ctx, time.Millisecond)
	}
	return nil, nil
}
