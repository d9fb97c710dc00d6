package rdb

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"

	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Scored iterates over the members and scores of a sorted set until fn returns false.
type Scored func(fn func(member []byte, score float64) bool)

// ZSetPayload returns the payload of a sorted set of n members. As in Redis, each must yield a small
// set in ascending order and a large set in descending order, which loads faster.
func ZSetPayload(m *workmem.Meter, small bool, n int, each Scored) []byte {
	if small {
		var l listpack
		each(func(member []byte, score float64) bool {
			l.add(member)
			if i := int64(min(max(score, -1<<62), 1<<62)); float64(i) == score { // turns -0 into 0, as in Redis
				l.integer(i)
			} else {
				l.add(decimal.AppendDouble(nil, score))
			}
			return true
		})
		w := newWriter(m, formZSetListpack)
		w.string(l.bytes())
		return w.end(Version)
	}
	w := newWriter(m, formZSet2)
	w.scored(n, each)
	return w.end(Version)
}

// scored writes a sorted set in formZSet2.
func (w *writer) scored(n int, each Scored) {
	w.length(uint64(n))
	each(func(member []byte, score float64) bool {
		w.string(member)
		w.b = binary.LittleEndian.AppendUint64(w.b, math.Float64bits(score))
		return w.more()
	})
}

func (r *reader) zset(form byte, o *Object) {
	switch form {
	case formZSet, formZSet2:
		for range r.count(2) {
			if !r.more(o, 2*itemSize) {
				return
			}
			o.Items = append(o.Items, r.string())
			r.addScore(o, r.score(form))
		}
	case formZSetZiplist:
		r.scored(r.ziplist(nil), o)
	case formZSetListpack:
		r.scored(r.listpack(nil), o)
	}
}

func (r *reader) addScore(o *Object, score float64) {
	r.failIf(math.IsNaN(score))
	o.Scores = append(o.Scores, score)
}

// Special scores, stored in place of the length of a score's text.
const (
	scoreNaN = 253 + iota
	scoreInf
	scoreMinusInf
)

// score reads a binary or length-prefixed text double, depending on form.
func (r *reader) score(form byte) float64 {
	if form == formZSet2 {
		return math.Float64frombits(uint64(r.littleEndian(8)))
	}
	switch n := r.byte(); n {
	case scoreNaN:
		return math.NaN()
	case scoreInf:
		return math.Inf(1)
	case scoreMinusInf:
		return math.Inf(-1)
	default:
		return r.double(r.take(uint64(n)))
	}
}

// double parses a textual score. It rejects "_", which strconv accepts but Redis does not.
func (r *reader) double(text []byte) float64 {
	score, err := strconv.ParseFloat(string(text), 64)
	r.failIf(err != nil || bytes.IndexByte(text, '_') >= 0)
	return score
}

// scored splits items into members and scores. Redis reads at most maxScoreLen bytes of a score.
func (r *reader) scored(items [][]byte, o *Object) {
	const maxScoreLen = 127
	if r.bad || len(items)%2 != 0 || !r.allocate(uint64(len(items))*itemSize) {
		r.bad = true
		return
	}
	for i := 0; i < len(items); i += 2 {
		r.failIf(len(items[i+1]) > maxScoreLen)
		o.Items = append(o.Items, items[i])
		r.addScore(o, r.double(items[i+1]))
	}
}
