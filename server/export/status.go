package export

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm"
)

// Status is what INFO and ROLE show of a replica.
type Status struct {
	Host, Target string
	Port         int
	Online       bool // its RDB file is sent
	// Index is the log index up to which it has confirmed every change.
	Index   uint64
	Silence time.Duration
	Unread  int64 // bytes of the journal that wait for it
	Dropped int64 // how often a hash has lost expiry times
}

// Replicas describes the replicas, the oldest connection first.
func (x *Exports) Replicas() (all []Status) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range x.replicas {
		if s := r.stream; s != nil {
			all = append(all, Status{
				Host: r.Host, Port: r.Port, Target: s.dialect.target.String(), Online: r.online, Index: s.tail.confirmed,
				Silence: time.Since(time.UnixMilli(r.heard.Load())), Unread: r.from.Unread(), Dropped: s.dropped,
			})
		}
	}
	return all
}

// Await returns how many replicas have every change up to a log index, once there are that many
// or ctx has ended.
func (x *Exports) Await(ctx context.Context, index uint64, want int64) (have int64) {
	var asked []*Replica
	for {
		have = 0
		x.mu.Lock()
		for _, r := range x.replicas {
			switch {
			case !r.online || r.wanted == nil:
			case r.stream.tail.acked > 0 && r.stream.tail.confirmed >= index:
				have++
			case !slices.Contains(asked, r): // by itself it acknowledges only once a second
				asked = append(asked, r)
				r.asked.Store(index)
				r.from.wake()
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

func (x *Exports) tellLocked() {
	close(x.acked)
	x.acked = make(chan struct{})
}

// refusal is the last one for the expiry of fields.
type refusal struct {
	dialect dialect
	err     error
	at      time.Time
}

const (
	// refusalHolds spares the node a look at all keys each second, which is how often a replica asks.
	refusalHolds = 5 * time.Second
	refusalShows = time.Minute
)

// Refusal returns why a replica was refused lately for the expiry of fields, or nil.
func (x *Exports) Refusal() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if time.Since(x.refusal.at) > refusalShows {
		return nil
	}
	return x.refusal.err
}

func (x *Exports) refusedLately(d dialect) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.refusal.dialect != d || time.Since(x.refusal.at) > refusalHolds {
		return nil
	}
	return x.refusal.err
}

// noteRefusal is told how the making of a file has ended.
func (x *Exports) noteRefusal(d dialect, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if errors.Is(err, fsm.ErrFieldExpiry) {
		x.refusal = refusal{d, err, time.Now()}
	} else if x.refusal.dialect.target == d.target {
		x.refusal = refusal{}
	}
}
