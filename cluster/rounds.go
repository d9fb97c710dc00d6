package cluster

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

	"github.com/raftkv/raftkv/cluster/transport"
)

// rounds lets readers share rounds: all readers that wait when a round begins are in it. Where the
// other nodes are far away, a round begins before the last one has ended.
type rounds struct {
	kick   chan struct{}
	prompt atomic.Pointer[[]string] // the nodes that answered the last round in time

	mu      sync.Mutex
	next    *round        // guarded by mu; the round that has not begun
	running int           // guarded by mu; rounds that have begun and not ended
	began   time.Time     // guarded by mu; when the last one did
	trip    time.Duration // guarded by mu; how long the quickest of the recent ones took
}

const (
	// farTrip is the round trip from which rounds overlap. Below it, the CPU time of more rounds
	// costs the readers more than the wait for the last one does.
	farTrip = 500 * time.Microsecond
	// mostRounds is how many are under way then, evenly spaced.
	mostRounds = 4
)

// round is one proof that nothing newer was acknowledged than what is applied here.
type round struct {
	done  chan struct{} // closed at the end; the rest is set before
	err   error
	index uint64 // what was waited for
	term  uint64
	now   int64         // the time to read at, by the log's clock
	began time.Duration // by clock.Elapsed
}

// errRound says that a round proved nothing, because there was no leader or no majority.
var errRound = errors.New("read round failed")

func newRounds() rounds { return rounds{kick: make(chan struct{}, 1)} }

// join returns the next round that begins.
func (rs *rounds) join() *round {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.beginLocked()
	return rs.next
}

// begin has another round begin, although nobody waits for it.
func (rs *rounds) begin() {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.beginLocked()
}

func (rs *rounds) beginLocked() {
	if rs.next == nil {
		rs.next = &round{done: make(chan struct{})}
	}
	rs.kickLocked()
}

// dueLocked reports whether the next round is wanted and may begin.
func (rs *rounds) dueLocked() bool {
	return rs.next != nil && (rs.running == 0 ||
		rs.trip >= farTrip && rs.running < mostRounds && time.Since(rs.began) >= rs.trip/mostRounds)
}

func (rs *rounds) kickLocked() {
	if rs.dueLocked() {
		select {
		case rs.kick <- struct{}{}:
		default:
		}
	}
}

// take closes the next round to newcomers and returns it, if it is due. far says that others may
// begin before its end.
func (rs *rounds) take() (r *round, far bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if !rs.dueLocked() {
		return nil, false
	}
	r, rs.next, rs.began = rs.next, nil, time.Now()
	rs.running++
	return r, rs.trip >= farTrip
}

// serve runs rounds until ctx ends.
func (rs *rounds) serve(ctx context.Context, run func(*round) error) {
	var overlapping sync.WaitGroup
	defer overlapping.Wait()
	for {
		select {
		case <-rs.kick:
		case <-ctx.Done():
			rs.giveUp()
			return
		}
		runtime.Gosched() // clients whose commands have arrived go first, and share the round
		switch r, far := rs.take(); {
		case r == nil:
		case far:
			overlapping.Go(func() { rs.complete(r, run) })
		default:
			rs.complete(r, run)
		}
	}
}

// complete runs a round, and lets its readers go.
func (rs *rounds) complete(r *round, run func(*round) error) {
	start := time.Now()
	r.err = run(r)
	took := time.Since(start)
	rs.mu.Lock()
	if rs.running--; r.err == nil { // a slow round raises it a little, a quick one lowers it at once
		rs.trip = min(took, rs.trip+rs.trip/16+time.Microsecond)
	}
	rs.kickLocked()
	rs.mu.Unlock()
	close(r.done)
}

// giveUp fails the round that has not begun.
func (rs *rounds) giveUp() {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r := rs.next; r != nil {
		r.err, rs.next = errRound, nil
		close(r.done)
	}
}

// promptFirst puts the nodes first that answered the last round. So a node that is slow or
// gone costs only one wait. The order of the rest is random.
func (rs *rounds) promptFirst(ids []string) []string {
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	prompt, next := rs.prompt.Load(), 0
	for i, id := range ids {
		if prompt != nil && slices.Contains(*prompt, id) {
			ids[i], ids[next] = ids[next], id
			next++
		}
	}
	return ids
}

// poll asks voters for their terms.
type poll struct {
	r       *reader
	term    uint64
	number  uint64
	answers chan answerOfTerm // has room for all answers
}

var roundNumber atomic.Uint64

// answerOfTerm is a node's current term, or 0 if it did not answer.
type answerOfTerm struct {
	id   string
	term uint64
}

// run reports whether that many of these voters are in the poll's term, and none that answered
// is in a later one. It asks only as many as it needs, and the rest if those do not answer at
// once. The time limit is the same in both cases.
func (p *poll) run(ids []string, need int) bool {
	const atOnce = 2 * time.Millisecond
	p.ask(ids[:need])
	asked := need
	askRest := func() {
		p.ask(ids[asked:])
		asked = len(ids)
	}
	late := time.NewTimer(atOnce)
	defer late.Stop()
	patient := false // atOnce is over
	var prompt []string
	defer p.r.leading.prompt.Store(&prompt)
	for got := 0; got < len(ids); {
		select {
		case a := <-p.answers:
			got++
			switch {
			case a.term > p.term:
				return false
			case a.term < p.term:
				askRest()
				continue
			}
			prompt = append(prompt, a.id)
			if need--; need == 0 {
				return true
			}
		case <-late.C:
			if patient {
				return false
			}
			patient = true
			askRest()
			late.Reset(roundWait)
		case <-p.r.ctx.Done():
			return false
		}
	}
	return false
}

// ask asks nodes for their current terms. The answers come to p.answers.
func (p *poll) ask(ids []string) {
	for _, id := range ids {
		q := transport.Question{ID: id, Kind: kindTerm, Req: binary.LittleEndian.AppendUint64(nil, p.number), Timeout: roundWait}
		p.r.trans.Ask(q, func(body []byte, err error) {
			a := answerOfTerm{id: id}
			if err == nil && len(body) == 16 && binary.LittleEndian.Uint64(body) == p.number {
				a.term = binary.LittleEndian.Uint64(body[8:])
			}
			p.answers <- a
		})
	}
}
