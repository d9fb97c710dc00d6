package timeseries

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/timeseries/aggregate"
	"github.com/raftkv/raftkv/fsm/wire"
	"github.com/raftkv/raftkv/resp"
)

// query is a parsed call of a command that selects series by their labels. Each group collects its results, and one
// node builds the reply.
type query struct {
	form   form
	filter filter // nil only if TS.QUERYLABELS has none
	rangeOptions

	label        []byte // the label whose values TS.QUERYLABELS lists
	excludeEmpty bool
	withLabels   bool
	selected     [][]byte

	groupBy []byte
	reducer aggregate.Kind // 0 without GROUPBY
}

// form is what a query returns for each series.
type form uint8

const (
	keysOnly form = iota
	newestSamples
	ranges
	labelNames
	labelValues
)

func (q *query) listsWords() bool { return q.form == labelNames || q.form == labelValues }

// result is one series of a reply. Its key and labels may alias the keyspace.
type result struct {
	key    []byte
	labels keyspace.Labels
	rows   []sample
	group  []byte // set by replyGroups
}

const resultSize = 4 * command.SliceBytes

// collect returns the results of this group, in any order.
func (q *query) collect(v *keyspace.View) (results []result, err error) {
	if q.listsWords() {
		return q.collectWords(v)
	}
	r := ranger{rangeOptions: q.rangeOptions, view: v}
	if q.reducer != 0 { // these options apply to the reduced series
		r.reverse, r.count = false, math.MaxInt64
	}
	q.filter.each(v, func(key []byte, s *Series) bool {
		found := result{key: key}
		if q.withLabels || q.selected != nil || q.reducer != 0 {
			found.labels = s.labels
		}
		switch {
		case q.form == newestSamples:
			found.rows = s.newest(v, key, q.latest)
		case q.reducer != 0 && q.groupOf(found) == nil:
			return true
		case q.form == ranges:
			found.rows, err = r.run(key, s)
		}
		if q.excludeEmpty && len(found.rows) == 0 {
			return err == nil
		}
		reserveShortRows(v, found.rows)
		results = command.AppendReserved(v, results, found, resultSize)
		return err == nil
	})
	return results, cmp.Or(err, command.Prepay(v, 0))
}

// reserveShortRows reserves the memory that AppendReserved omits for a short list.
func reserveShortRows(v *keyspace.View, rows []sample) {
	v.Memory.Reserve(rawSampleSize * min(2*len(rows), maxChunkSamples))
}

// collectWords returns the distinct names or values of labels, as the keys of results. It skips the series that the user may
// not read.
func (q *query) collectWords(v *keyspace.View) (results []result, err error) {
	visit := func(key []byte, s *Series) bool {
		if v.MayRead != nil && !v.MayRead(key) {
			return true
		}
		v.Spend(command.VisitSteps*s.labels.Len() + command.HashSteps(s.labels))
		for word, value := range s.labels.All {
			if q.form == labelValues {
				if !bytes.Equal(word, q.label) {
					continue
				}
				word = value
			}
			results = appendWord(v, results, word)
		}
		return !v.Exhausted()
	}
	if q.filter != nil {
		q.filter.each(v, visit)
	} else {
		v.EachWithLabels(func(e keyspace.Entry) bool { return visit(e.Key(), seriesOf(e, true)) })
	}
	return distinctKeys(v, results), command.Prepay(v, 0)
}

// appendWord adds a result, and removes the duplicates before the list grows. It drops the word if the memory is refused.
func appendWord(v *keyspace.View, results []result, word []byte) []result {
	const minCap = 64
	if n := cap(results); len(results) == n {
		if v.Memory.Exceeded() {
			return results
		}
		if results = distinctKeys(v, results); len(results) >= n/2 {
			if !v.Memory.Reserve((2*n + minCap) * resultSize) {
				return results
			}
			results = append(make([]result, 0, 2*n+minCap), results...)
			v.Memory.Release(n * resultSize)
		}
	}
	return append(results, result{key: word})
}

// distinctKeys sorts results, and keeps one for each key.
func distinctKeys(v *keyspace.View, results []result) []result {
	v.Spend(command.SortSteps(len(results)))
	slices.SortFunc(results, func(a, b result) int { return bytes.Compare(a.key, b.key) })
	return slices.CompactFunc(results, func(a, b result) bool { return bytes.Equal(a.key, b.key) })
}

// groupOf returns the value of the label that GROUPBY names, or nil.
func (q *query) groupOf(r result) []byte {
	for name, value := range r.labels.All {
		if bytes.Equal(name, q.groupBy) {
			return value
		}
	}
	return nil
}

func (q *query) reply(v *keyspace.View, results []result, w *resp.Writer) error {
	if err := command.Prepay(v, 2*command.SortSteps(len(results))); err != nil {
		return err
	}
	slices.SortFunc(results, func(a, b result) int { return bytes.Compare(a.key, b.key) })
	switch {
	case q.listsWords():
		results = distinctKeys(v, results) // several groups may have returned the same name or value
		fallthrough
	case q.form == keysOnly:
		w.Set(len(results))
		for _, r := range results {
			w.Bulk(r.key)
		}
	case q.reducer != 0:
		return q.replyGroups(v, results, w)
	default:
		writeEntries(w, len(results))
		for i := 0; i < len(results) && !w.Over(); i++ {
			v.Spend(results[i].labels.Len() * max(len(q.selected), command.VisitSteps))
			q.writeSeries(w, results[i])
		}
	}
	return nil
}

func (q *query) writeSeries(w *resp.Writer, r result) {
	if q.form == newestSamples {
		writeEntry(w, r.key, 2, 2)
		q.writeLabels(w, r.labels)
		writeNewest(w, r.rows)
		return
	}
	writeEntry(w, r.key, 2, 3)
	q.writeLabels(w, r.labels)
	beginList(w, "aggregators", len(q.Kinds))
	for _, kind := range q.Kinds {
		w.OnlyInProto(3).BulkString(kind.String())
	}
	writeRows(w, r.rows, q.width())
}

// beginList begins a map of one array, which only RESP3 has.
func beginList(w *resp.Writer, name string, n int) {
	w.OnlyInProto(3).Map(1)
	w.OnlyInProto(3).BulkString(name)
	w.OnlyInProto(3).Array(n)
}

// writeLabels writes the labels that the query asks for. SELECTED_LABELS ignores case.
func (q *query) writeLabels(w *resp.Writer, labels keyspace.Labels) {
	if q.withLabels {
		writeLabels(w, labels)
		return
	}
	writeEntries(w, len(q.selected))
	for _, wanted := range q.selected {
		var found []byte
		for name, value := range labels.All {
			if equalFoldASCII(name, wanted) {
				wanted, found = name, value
				break
			}
		}
		writeLabel(w, wanted, found)
	}
}

func equalFoldASCII(a, b []byte) bool {
	return slices.EqualFunc(a, b, func(x, y byte) bool { return x == y || x|0x20 == y|0x20 && 'a' <= x|0x20 && x|0x20 <= 'z' })
}

// replyGroups reduces the results that share a value of the label. They are sorted by key.
func (q *query) replyGroups(v *keyspace.View, results []result, w *resp.Writer) error {
	if !v.Memory.Reserve(resultSize * len(results)) {
		return resp.ErrWorkingMemory
	}
	for i := range results {
		results[i].group = q.groupOf(results[i])
	}
	v.Spend(2 * command.SortSteps(len(results)))
	slices.SortStableFunc(results, func(a, b result) int { return bytes.Compare(a.group, b.group) })
	var groups [][]result
	for start, end := 0, 1; end <= len(results); end++ {
		if end == len(results) || !bytes.Equal(results[start].group, results[end].group) {
			groups, start = append(groups, results[start:end]), end
		}
	}
	writeEntries(w, len(groups))
	for _, members := range groups {
		rows := q.reduce(v, members)
		if err := command.Prepay(v, command.ChangeSteps); err != nil {
			return err
		}
		q.writeGroup(w, members[0].group, members)
		writeRows(w, rows, 1)
	}
	return nil
}

func (q *query) reduce(v *keyspace.View, members []result) (rows []sample) {
	series := make([][]sample, len(members))
	for i, m := range members {
		series[i] = m.rows
		v.Spend(len(m.rows) * (1 + command.SortSteps(len(members))/len(members)))
	}
	aggregate.Reduce(q.reducer, series, func(x sample) bool {
		rows = command.AppendReserved(v, rows, x, rawSampleSize)
		return (q.reverse || int64(len(rows)) < q.count) && !v.Exhausted()
	})
	if q.reverse {
		slices.Reverse(rows)
	}
	return rows[:min(int64(len(rows)), q.count)]
}

// writeGroup writes what precedes the rows of a group. RESP2 has the reducer and the sources among the labels.
func (q *query) writeGroup(w *resp.Writer, value []byte, members []result) {
	keys := make([][]byte, len(members))
	for i, m := range members {
		keys[i] = m.key
	}
	reducer := []byte(q.reducer.String())
	writeEntry(w, slices.Concat(q.groupBy, []byte("="), value), 2, 4)
	if q.withLabels || q.selected != nil {
		words := [][]byte{q.groupBy, value, []byte("__reducer__"), reducer, []byte("__source__"), bytes.Join(keys, []byte(","))}
		if q.withLabels {
			writeGroupLabels(w, words)
		} else {
			q.writeLabels(w, keyspace.NewLabels(words))
		}
	} else {
		writeEntries(w, 0)
	}
	beginList(w, "reducers", 1)
	w.OnlyInProto(3).Bulk(reducer)
	beginList(w, "sources", len(keys))
	for _, key := range keys {
		w.OnlyInProto(3).Bulk(key)
	}
}

// writeGroupLabels writes the first pair of words, and in RESP2 also the others.
func writeGroupLabels(w *resp.Writer, words [][]byte) {
	w.OnlyInProto(2).Array(len(words) / 2)
	w.OnlyInProto(3).Map(1)
	writeLabel(w, words[0], words[1])
	for pair := range slices.Chunk(words[2:], 2) {
		w.OnlyInProto(2).Array(2)
		w.OnlyInProto(2).Bulk(pair[0])
		w.OnlyInProto(2).Bulk(pair[1])
	}
}

// A group's part is a series of results:
//
//	result: key, labels, the number of samples, samples
//	sample: its time minus the previous time as a varint, the bits of its value in 8 bytes
//
// A key or labels is its length as a uvarint, and its bytes.

const errPart resp.Error = "ERR TSDB: another group has sent an invalid result"

func encodeResults(v *keyspace.View, results []result) (b []byte, err error) {
	size := 0
	for _, r := range results {
		size += len(r.key) + len(r.labels) + (3+2*len(r.rows))*binary.MaxVarintLen64
	}
	if !v.Memory.Reserve(size) {
		return nil, resp.ErrWorkingMemory
	}
	b = make([]byte, 0, size)
	for _, r := range results {
		b = binary.AppendUvarint(appendBytes(appendBytes(b, r.key), r.labels), uint64(len(r.rows)))
		var previous int64
		for _, x := range r.rows {
			b = binary.LittleEndian.AppendUint64(binary.AppendVarint(b, x.Time-previous), math.Float64bits(x.Value))
			previous = x.Time
		}
	}
	return b, nil
}

func appendResults(v *keyspace.View, results []result, part []byte) ([]result, error) {
	for c := wire.NewCursor(part); c.Len() > 0; {
		r := result{key: c.Bytes(), labels: c.Bytes()}
		n := c.Count()
		if !v.Memory.Reserve(rawSampleSize * n) {
			return nil, resp.ErrWorkingMemory
		}
		r.rows = make([]sample, n)
		var time int64
		for i := range r.rows {
			time += c.Varint()
			r.rows[i] = sample{Time: time, Value: math.Float64frombits(c.Uint64())}
		}
		if c.Err() != nil || !r.labels.Valid() {
			return nil, errPart
		}
		results = command.AppendReserved(v, results, r, resultSize)
	}
	return results, nil
}
