package check

import (
	"fmt"
	"strings"
	"time"
)

// checkLevels checks reads at each consistency level. Values are append-only, so a value shows
// which writes it includes.
//
//   - At every level the value must have existed: it contains only tokens already appended and not
//     rejected, and it is a prefix of the key's final value.
//   - A linearizable read includes every write acknowledged before it started.
//   - A bounded read includes every write acknowledged more than its bound before it started. The
//     node must report an age within the bound.
//   - A bounded or local read includes every write older than the reported age.
//   - A connection reads its own writes, and its reads are monotonic, even across keys. If it is routed, that
//     holds within each slot.
func checkLevels(s *subhistory) DeliveryReport {
	l := &levels{subhistory: s, writer: map[string]*Op{}, acknowledged: map[string][]*Op{}}
	for i := range s.ops {
		if op := &s.ops[i]; op.Kind == Append {
			l.writer[op.Arg], l.width = op, len(op.Arg)
			if op.Outcome == OK {
				l.acknowledged[op.Key] = append(l.acknowledged[op.Key], op)
			}
		}
	}
	views := map[viewer]*view{}
	counts := map[Kind]*staleness{Get: {}, Bounded: {}, Local: {}}
	for i := range s.ops {
		op := &s.ops[i]
		if op.Outcome != OK {
			continue
		}
		who := viewer{client: op.Client}
		if op.Routed {
			who.slot, _, _ = strings.Cut(op.Key, "}")
		}
		if views[who] == nil {
			views[who] = &view{seen: map[string]*Op{}, wrote: map[string]*Op{}}
		}
		if v := views[who]; op.Kind == Append {
			v.wrote[op.Key] = op
			v.advance(op.Call, op)
		} else {
			counts[op.Kind].add(op, l.read(op, v))
		}
	}
	return s.report("%d linearizable reads, bounded %s, local %s", counts[Get].reads, counts[Bounded], counts[Local])
}

// levels are the writes of the workload.
type levels struct {
	*subhistory
	writer       map[string]*Op   // by token
	acknowledged map[string][]*Op // by key
	width        int              // of a token
}

// A viewer is a connection, or its use of one slot.
type viewer struct {
	client int
	slot   string // the keys' prefix, which ends with their hash tag
}

// view is what a connection has seen so far.
type view struct {
	seen, wrote map[string]*Op // its last read and its last write of each key
	time        int64          // its state includes every write acknowledged before this time
	proof       *Op            // the operation that established time
}

func (v *view) advance(to int64, proof *Op) {
	if to > v.time {
		v.time, v.proof = to, proof
	}
}

// read checks one read on a connection. It returns the earliest acknowledged write missing from the
// read, or nil.
func (l *levels) read(op *Op, v *view) (lacks *Op) {
	has, real := l.writes(op)
	if !real {
		return nil
	}
	for _, w := range l.acknowledged[op.Key] {
		if !has[w] && (lacks == nil || w.Return < lacks.Return) {
			lacks = w
		}
	}
	lacksBefore := func(t int64) bool { return lacks != nil && lacks.Return < t }
	last, own := v.seen[op.Key], v.wrote[op.Key]
	switch {
	case op.Kind == Get && lacksBefore(op.Call):
		l.addAnomaly("stale", op.Key, lacking(op, lacks), lacks, op)
	case op.Kind == Bounded && lacksBefore(op.Call-int64(op.TTL)):
		l.addAnomaly("beyond its bound", op.Key, fmt.Sprintf("%s; the bound is %v", lacking(op, lacks), op.TTL), lacks, op)
	case op.Kind == Bounded && (op.Age < 0 || op.Age > op.TTL):
		l.addAnomaly("age beyond the bound", op.Key, fmt.Sprintf("the node reported %v, but the bound is %v", op.Age, op.TTL), op)
	case op.Age >= 0 && lacksBefore(op.Call-int64(op.Age)):
		l.addAnomaly("older than told", op.Key, fmt.Sprintf("%s; the node reported %v", lacking(op, lacks), op.Age), lacks, op)
	case own != nil && !has[own]:
		l.addAnomaly("own write missing", op.Key, "the connection has appended "+own.Arg, own, op)
	case last != nil && len(op.Result.Text) < len(last.Result.Text):
		l.addAnomaly("back in time", op.Key, "the connection has read more before", last, op)
	case lacksBefore(v.time):
		l.addAnomaly("back in time", op.Key, lacking(op, lacks)+"; the connection has seen a later state", lacks, v.proof, op)
	}
	v.seen[op.Key] = op
	if op.Age >= 0 {
		v.advance(op.Call-int64(op.Age), op)
	}
	for w := range has {
		v.advance(w.Call, op) // every write acknowledged by then precedes w in the log
	}
	return lacks
}

// writes returns the writes that a read includes, and whether its value ever existed.
func (l *levels) writes(op *Op) (has map[*Op]bool, real bool) {
	has = map[*Op]bool{}
	for _, token := range cutTokens(op.Result.Text, max(l.width, 1)) {
		w := l.writer[token]
		switch {
		case w == nil || w.Key != op.Key || w.Call > op.Return:
			l.addAnomaly("phantom", op.Key, fmt.Sprintf("no client had appended %q", token), w, op)
			return nil, false
		case w.Outcome == Failed:
			l.addAnomaly("refused write", op.Key, token+" was reported to its client as not applied", w, op)
			return nil, false
		}
		has[w] = true
	}
	if l.final != nil && !strings.HasPrefix(l.final[op.Key].Text, op.Result.Text) {
		l.addAnomaly("never committed", op.Key, "the final value does not begin with what was read", op)
		return nil, false
	}
	return has, true
}

func lacking(read, write *Op) string {
	return fmt.Sprintf("it lacks %s, which was acknowledged %v before", write.Arg, time.Duration(read.Call-write.Return).Round(time.Microsecond))
}

// staleness counts the reads at one level. A run without stale reads proves little.
type staleness struct {
	reads, old, ageless int
	oldest              time.Duration
}

func (c *staleness) add(read, lacks *Op) {
	c.reads++
	if read.Age < 0 {
		c.ageless++
	}
	if lacks != nil && lacks.Return < read.Call {
		c.old++
		c.oldest = max(c.oldest, time.Duration(read.Call-lacks.Return))
	}
}

func (c *staleness) String() string {
	return fmt.Sprintf("%d (%d old, by up to %v; %d without an age)", c.reads, c.old, c.oldest.Round(time.Millisecond), c.ageless)
}
