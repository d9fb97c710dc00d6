package importer

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
)

// ackInterval is the maximum time between two REPLCONF ACKs. After a diskless sync, a master does
// not start streaming until it receives an ACK.
const ackInterval = 100 * time.Millisecond

// acker reports to a master how much of its replication stream the cluster has stored.
//
// It never acknowledges the last byte received. FAILOVER promotes the first replica to acknowledge
// the whole stream (updateFailoverStatus in redis/src/replication.c), and the importer cannot
// become a master. WAIT is unaffected, because its REPLCONF GETACK follows the writes that it waits
// for.
type acker struct {
	received  atomic.Int64 // offset of the last byte read from the master
	requested atomic.Int64 // offset that a GETACK is waiting for, or 0
	// exact makes the acker acknowledge the last byte too. It is set for a master that will not
	// fail over.
	exact    atomic.Bool
	wake     chan struct{}
	interval time.Duration
}

func newAcker() *acker { return &acker{wake: make(chan struct{}, 1), interval: ackInterval} }

// request triggers an ACK now, and another after each import step until the cluster has stored
// offset.
func (a *acker) request(offset int64) {
	a.requested.Store(offset)
	a.onStepStored()
}

// onStepStored triggers an ACK if a GETACK is outstanding.
func (a *acker) onStepStored() {
	if a.requested.Load() != 0 {
		select {
		case a.wake <- struct{}{}:
		default:
		}
	}
}

// run sends ACKs until ctx is canceled or the connection fails. stored returns the offset that the
// cluster has stored.
func (a *acker) run(ctx context.Context, c *client.Conn, stored func() int64) {
	ticker := time.NewTicker(a.interval)
	defer ticker.Stop()
	for {
		offset := stored()
		if !a.exact.Load() {
			offset = max(0, min(offset, a.received.Load()-1))
		}
		if requested := a.requested.Load(); offset >= requested {
			a.requested.CompareAndSwap(requested, 0)
		}
		c.Send(client.Args("REPLCONF", "ACK", strconv.FormatInt(offset, 10))...)
		if c.Flush() != nil {
			return
		}
		select {
		case <-a.wake:
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

func isGetAck(args [][]byte) bool {
	return len(args) > 1 && is(args[0], "REPLCONF") && is(args[1], "GETACK")
}
