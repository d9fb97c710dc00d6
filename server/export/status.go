package export

import (
	"context"
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
)

// Status describes a replica for INFO and ROLE.
type Status struct {
	Host, Target string
	Port         int
	Online       bool // the RDB file has been sent
	// Index is the log index up to which the replica has acknowledged all changes.
	Index   uint64
	Silence time.Duration
	Unread  int64 // backlog bytes not yet sent
	Dropped int64 // number of times a hash lost field TTLs
}

// Replicas returns the status of all replicas, oldest connection first.
func (x *Exports) Replicas() (all []Status) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range x.replicas {
		if s := r.stream; s != nil {
			all = append(all, Status{
				Host: r.Host, Port: r.Port, Target: s.dialect.target.String(), Online: r.online, Index: s.tail.confirmed,
				Silence: time.Since(time.UnixMilli(r.lastHeard.Load())), Unread: r.tailer.Unread(), Dropped: s.dropped,
			})
		}
	}
	return all
}

// Await waits until want replicas have acknowledged index or ctx is done, and returns how many
// have.
func (x *Exports) Await(ctx context.Context, index uint64, want int64) (have int64) {
	var asked []*Replica
	for {
		have = 0
		x.mu.Lock()
		for _, r := range x.replicas {
			switch {
			case !r.online || r.requested == nil:
			case r.stream.tail.acked > 0 && r.stream.tail.confirmed >= index:
				have++
			case !slices.Contains(asked, r): // request an ACK; replicas otherwise send one per second
				asked = append(asked, r)
				r.wantAck.Store(index)
				r.tailer.wake()
			}
		}
		acked := x.acked
		x.mu.Unlock()
		if have >= want {
			return have
		}
		select {
		case <-acked:
		case <-ctx.Done():
			return have
		}
	}
}

func (x *Exports) notifyAckLocked() {
	close(x.acked)
	x.acked = make(chan struct{})
}

// rejection records the last full sync that was rejected because the replica cannot hold the data.
type rejection struct {
	dialect dialect
	limits  limits
	err     error
	at      time.Time
}

const (
	// rejectionCacheTTL is how long a rejection is reused. A rejected replica retries every second,
	// and each attempt would otherwise scan all keys.
	rejectionCacheTTL  = 5 * time.Second
	rejectionReportTTL = time.Minute
)

// Rejection returns the error of a recent rejection, or nil.
func (x *Exports) Rejection() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if time.Since(x.rejection.at) > rejectionReportTTL {
		return nil
	}
	return x.rejection.err
}

func (x *Exports) cachedRejection(d dialect, l limits) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.rejection.dialect != d || x.rejection.limits != l || time.Since(x.rejection.at) > rejectionCacheTTL {
		return nil
	}
	return x.rejection.err
}

// recordRejection updates the cached rejection with the result of preparing an RDB file.
func (x *Exports) recordRejection(d dialect, l limits, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if rdbfile.IsRefusal(err) || asLack(err) != nil {
		x.rejection = rejection{d, l, err, time.Now()}
	} else if x.rejection.dialect.target == d.target {
		x.rejection = rejection{}
	}
}
