package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/transport"
)

// announceRestart tells the members at addrs that this is a new process. A killed leader may rebind
// its port before any follower sees a refused connection, so the announcement serves as equivalent
// evidence.
//
// wait blocks until they respond or a short timeout expires. It must return before the clone guard
// claims this node's identity, after which the new connections look like the old leader's.
func (s *succession) tellRestart(addrs []string) (wait func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	late := time.AfterFunc(s.timing.heartbeat, cancel) // election timeouts take over after this
	var told sync.WaitGroup
	for _, addr := range addrs {
		told.Go(func() { _, _, _ = s.trans.CallAddr(ctx, addr, kindRestart, nil) }) // older binaries reject this RPC
	}
	return func() {
		told.Wait()
		late.Stop()
		cancel()
	}
}

// handleRestart handles a restart announcement. If the sender is a clone of a live leader, the
// leader's connections stay open and nothing happens.
func (s *succession) answerRestart(ctx context.Context, from transport.Peer, _ []byte) ([]byte, error) {
	gone, ok := s.reign()
	if !ok || gone.Leader != from.ID || from.Cluster != s.identity().Cluster {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.timing.turn)
	defer cancel()
	for ctx.Err() == nil { // EOF on the old connections may not have been read yet
		if s.vacant(gone) || s.witness(gone) {
			s.notice(from.ID)
			break
		}
		pause(ctx, time.Millisecond)
	}
	return nil, nil
}
