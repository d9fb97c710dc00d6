package read

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
)

// roundQueue batches readers: all readers waiting when a round starts share it. On slow links,
// rounds overlap.
type roundQueue struct {
	kick       chan struct{}
	responsive atomic.Pointer[[]string] // voters that answered the last round in time
	// open is next, or nil if rounds overlap: a reader must then check whether next has become due. It changes only under mu.
	open atomic.Pointer[Round]

	mu      sync.Mutex
	next    *Round        // guarded by mu; the round that has not started
	running int           // guarded by mu; rounds in flight
	began   time.Time     // guarded by mu; start of the latest round
	rtt     time.Duration // guarded by mu; duration of the fastest recent round
}

const (
	// minOverlapRTT is the minimum round-trip time at which rounds may overlap. Below it, extra
	// rounds cost more CPU time than they save in latency.
	minOverlapRTT = 500 * time.Microsecond
	// maxRounds caps concurrent rounds on slow links. Their starts are evenly spaced.
	maxRounds = 4
	// briefWait is how long a reader waits for its round before it also watches its context.
	briefWait = 10 * time.Millisecond
	// hedgeDelay is how long a round waits for the voters that it has asked first. It is longer than the kernel's usual tick
	// of 4 ms. A timer that is due before the next tick must be programmed into the hardware, which costs a lone GET a tenth
	// of its CPU time on a virtual machine.
	hedgeDelay = 5 * time.Millisecond
)

// Round is one ReadIndex round. Success proves that every write acknowledged before it started is
// applied locally.
type Round struct {
	done  chan struct{} // closed after the other fields are set
	err   error
	index uint64 // the read index
	term  uint64
	now   int64         // timestamp to use for the read
	began time.Duration // measured by clock.Elapsed

	doneOrLate chan struct{} // closed after done, or by the late timer
	late       *time.Timer
}

func newRound() *Round {
	r := &Round{done: make(chan struct{}), doneOrLate: make(chan struct{})}
	r.late = time.AfterFunc(briefWait, func() { close(r.doneOrLate) })
	return r
}

// finish releases the round's readers.
func (r *Round) finish() {
	close(r.done)
	if r.late.Stop() {
		close(r.doneOrLate)
	}
}

// awaitBriefly waits up to briefWait and reports whether the round has finished. It exists because
// a receive costs each reader a fraction of a select.
func (r *Round) awaitBriefly() bool {
	<-r.doneOrLate
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// errRoundFailed indicates that a round failed for lack of a leader or a quorum.
var errRoundFailed = errors.New("read round failed")

func newRoundQueue() roundQueue { return roundQueue{kick: make(chan struct{}, 1)} }

// join schedules a round if none is pending, and returns the pending round.
func (rs *roundQueue) join() *Round {
	if r := rs.open.Load(); r != nil {
		return r
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.beginLocked()
	return rs.next
}

// begin requests a round without waiting for it.
func (rs *roundQueue) begin() {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.beginLocked()
}

func (rs *roundQueue) beginLocked() {
	if rs.next == nil {
		if rs.next = newRound(); rs.rtt < minOverlapRTT {
			rs.open.Store(rs.next)
		}
	}
	rs.kickLocked()
}

// dueLocked reports whether a round is pending and may start.
func (rs *roundQueue) dueLocked() bool {
	return rs.next != nil && (rs.running == 0 ||
		rs.rtt >= minOverlapRTT && rs.running < maxRounds && time.Since(rs.began) >= rs.rtt/maxRounds)
}

func (rs *roundQueue) kickLocked() {
	if rs.dueLocked() {
		select {
		case rs.kick <- struct{}{}:
		default:
		}
	}
}

// take closes the pending round to new readers and returns it, if it is due. overlap reports
// whether other rounds may start before it finishes.
func (rs *roundQueue) take() (r *Round, overlap bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if !rs.dueLocked() {
		return nil, false
	}
	rs.open.Store(nil)
	r, rs.next, rs.began = rs.next, nil, time.Now()
	rs.running++
	return r, rs.rtt >= minOverlapRTT
}

// serve runs rounds until ctx is done.
func (rs *roundQueue) serve(ctx context.Context, run func(*Round) error) {
	var overlapping sync.WaitGroup
	defer overlapping.Wait()
	for {
		select {
		case <-rs.kick:
		case <-ctx.Done():
			rs.failPending()
			return
		}
		runtime.Gosched() // let runnable clients join first and share the round
		switch r, overlap := rs.take(); {
		case r == nil:
		case overlap:
			overlapping.Go(func() { rs.complete(r, run) })
		default:
			rs.complete(r, run)
		}
	}
}

// complete runs a round and releases its readers.
func (rs *roundQueue) complete(r *Round, run func(*Round) error) {
	start := time.Now()
	r.err = run(r)
	took := time.Since(start)
	rs.mu.Lock()
	if rs.running--; r.err == nil { // the estimate rises slowly and falls immediately
		rs.rtt = min(took, rs.rtt+rs.rtt/16+time.Microsecond)
	}
	rs.kickLocked()
	rs.mu.Unlock()
	r.finish()
}

// failPending fails the round that has not started.
func (rs *roundQueue) failPending() {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r := rs.next; r != nil {
		rs.open.Store(nil)
		r.err, rs.next = errRoundFailed, nil
		r.finish()
	}
}

// responsiveFirst shuffles ids and moves the voters that answered the last round to the front, so a
// slow or dead voter delays only one round.
func (rs *roundQueue) responsiveFirst(ids []string) []string {
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	responsive, next := rs.responsive.Load(), 0
	for i, id := range ids {
		if responsive != nil && slices.Contains(*responsive, id) {
			ids[i], ids[next] = ids[next], id
			next++
		}
	}
	return ids
}

// termPoll asks voters for their current terms.
type termPoll struct {
	r       *Reader
	term    uint64
	number  uint64
	replies chan termReply // buffered for all replies
	// peers reports whether a voter's terms are those of this node's history.
	peers interface{ SharesHistory(id string) bool }
}

var roundNumber atomic.Uint64

// termReply is a voter's current term, or 0 if it did not respond.
type termReply struct {
	id   string
	term uint64
}

// run reports whether the needed number of voters are in the poll's term and no responder is in a
// later term. It first asks only as many voters as needed, and asks the rest if those are slow.
func (p *termPoll) run(ids []string, need int) bool {
	p.send(ids[:need])
	asked := need
	askRest := func() {
		p.send(ids[asked:])
		asked = len(ids)
	}
	late := time.NewTimer(hedgeDelay)
	defer late.Stop()
	hedged := false // hedgeDelay has passed
	var responsive []string
	defer p.r.leaderRounds.responsive.Store(&responsive)
	for got := 0; got < len(ids); {
		select {
		case a := <-p.replies:
			got++
			switch {
			case !p.peers.SharesHistory(a.id):
				askRest()
				continue
			case a.term > p.term:
				return false
			case a.term < p.term:
				askRest()
				continue
			}
			responsive = append(responsive, a.id)
			if need--; need == 0 {
				return true
			}
		case <-late.C:
			if hedged {
				return false
			}
			hedged = true
			askRest()
			late.Reset(replica.RoundTimeout)
		case <-p.r.Tasks.Ctx.Done():
			return false
		}
	}
	return false
}

// send requests the terms of ids. The replies arrive on p.replies.
func (p *termPoll) send(ids []string) {
	for _, id := range ids {
		q := transport.Request{ID: id, Kind: rpc.KindTerm, Req: binary.LittleEndian.AppendUint64(nil, p.number), Timeout: replica.RoundTimeout}
		p.r.Trans.CallAsync(q, func(body []byte, err error) {
			a := termReply{id: id}
			if err == nil && len(body) == 16 && binary.LittleEndian.Uint64(body) == p.number {
				a.term = binary.LittleEndian.Uint64(body[8:])
			}
			p.replies <- a
		})
	}
}
