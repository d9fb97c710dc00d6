package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/gather"
	"github.com/raftkv/raftkv/cluster/transport"
)

// rounds lets readers share rounds: all readers that wait when a round begins are in it.
type rounds struct {
	kick   chan struct{}
	crowd  *gather.Crowd
	prompt []string // the nodes that answered the last round in time; only used by the goroutine of serve

	mu   sync.Mutex
	next *round // guarded by mu; the round that has not begun
}

// round is one proof that nothing newer was acknowledged than what is applied here.
type round struct {
	size  int           // how many wait for it; guarded by rounds.mu until it is taken
	done  chan struct{} // closed at the end; the rest is set before
	err   error
	index uint64 // what was waited for
	term  uint64
	now   int64         // the time to read at, by the log's clock
	began time.Duration // by clock.Elapsed
}

// errRound says that a round proved nothing, because there was no leader or no majority.
var errRound = errors.New("read round failed")

func newRounds() rounds { return rounds{kick: make(chan struct{}, 1), crowd: gather.New()} }

// join returns the next round that begins.
func (rs *rounds) join() *round {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.beginLocked()
	rs.next.size++
	rs.crowd.Come(1)
	return rs.next
}

// begin has another round begin, although nobody waits for it.
func (rs *rounds) begin() {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.beginLocked()
}

func (rs *rounds) beginLocked() {
	if rs.next != nil {
		return
	}
	rs.next = &round{done: make(chan struct{})}
	select {
	case rs.kick <- struct{}{}:
	default:
	}
}

// take closes the next round to newcomers and returns it.
func (rs *rounds) take() *round {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r := rs.next
	rs.next = nil
	return r
}

// serve runs one round after another until ctx ends.
func (rs *rounds) serve(ctx context.Context, run func(*round) error) {
	for {
		select {
		case <-rs.kick:
		case <-ctx.Done():
			if r := rs.take(); r != nil {
				r.err = errRound
				close(r.done)
			}
			return
		}
		if r := rs.take(); r != nil {
			start := time.Now()
			r.err = run(r)
			rs.crowd.Expect(r.size)
			close(r.done)
			rs.crowd.Await(ctx, time.Since(start))
		}
	}
}

// promptFirst puts the nodes first that answered the last round. So a node that is slow or
// gone costs only one wait. The order of the rest is random.
func (rs *rounds) promptFirst(ids []string) []string {
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	next := 0
	for i, id := range ids {
		if slices.Contains(rs.prompt, id) {
			ids[i], ids[next] = ids[next], id
			next++
		}
	}
	rs.prompt = rs.prompt[:0]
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
			p.r.leading.prompt = append(p.r.leading.prompt, a.id)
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
