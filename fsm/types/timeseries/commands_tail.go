package timeseries

import (
	"math"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

var declRead = command.Command{
	Command: spec.Command{
		Name: "TS.READ", Syntax: "key timestamp [BLOCK milliseconds min_count] [MAX_COUNT max_count]", Keys: readKey, Flags: spec.Blocking,
		Since: "8.10.0", Cost: "O(log N + M) with N the number of samples and M of those returned",
		Summary: "Returns the samples of a time series from a timestamp on. With BLOCK, waits until there are enough.",
	},
	From: feature.Series810, Read: cmdRead,
	Waits: func(args command.Args, maxTimeout int64) (command.Wait, bool) {
		t, err := parseTail(args)
		w := command.Wait{Keys: args[1:2], For: TypeID, Timeout: min(t.timeout, maxTimeout), Reader: &t, Partial: true}
		return w, err == nil && t.blocks
	},
	CountVisits: func(_ *command.Command, v *keyspace.View, args command.Args) int {
		t, err := parseTail(args)
		if s := peek(v, args[1]); s != nil && err == nil {
			o := t.options(s)
			return o.visits(s)
		}
		return 1
	},
}

// tail is a parsed call of TS.READ.
type tail struct {
	from uint64 // unsigned, because $ resolves to the newest sample's time plus 1
	// form is '+', '$', awaitsKey or awaitsSamples. It is 0 for a plain timestamp.
	form byte

	blocks             bool
	timeout            int64
	minCount, maxCount int64
}

// When a call blocks, Resolve puts one of these bytes before its timestamp. A call in that form returns the samples
// that it finds even if they are too few, which is the reply at a timeout.
const (
	awaitsKey     = '?' // the key did not exist
	awaitsSamples = '>' // the key existed, so its removal ends the wait
)

func parseTail(args command.Args) (t tail, err error) {
	t = tail{minCount: 1, maxCount: math.MaxInt64}
	options := args[3:]
	block, limit := option(options, "BLOCK"), option(options, "MAX_COUNT")
	if t.blocks = block >= 0; len(options) != 3*command.BoolInt(t.blocks)+2*command.BoolInt(limit >= 0) {
		return t, wrongArity(args)
	}
	if t.blocks {
		var isTime, isCount bool
		t.timeout, isTime = decimal.ParseInt(argument(options, block+1))
		t.minCount, isCount = decimal.ParseInt(argument(options, block+2))
		switch {
		case !isTime || !isCount || t.timeout < 0:
			return t, errBlockTime
		case t.minCount <= 0:
			return t, errMinCount
		}
	}
	if limit >= 0 {
		if t.maxCount, err = command.ParseIntMin(argument(options, limit+1), 1, errMaxCount); err != nil {
			return t, err
		}
	}
	if t.minCount > t.maxCount {
		return t, errCountOrder
	}
	return t, t.parseFrom(args[2])
}

func (t *tail) parseFrom(arg []byte) (err error) {
	switch {
	case string(arg) == "-":
	case string(arg) == "+", string(arg) == "$":
		t.form = arg[0]
	case t.blocks && len(arg) > 1 && (arg[0] == awaitsKey || arg[0] == awaitsSamples):
		t.form = arg[0]
		if t.from, err = strconv.ParseUint(string(arg[1:]), 10, 64); err != nil {
			return errCursor
		}
	default:
		from, err := command.ParseIntMin(arg, 0, errCursor)
		t.from = uint64(from)
		return err
	}
	return nil
}

// start returns the time of the first sample that the call can return. s may be nil.
func (t *tail) start(s *Series) uint64 {
	if s == nil || s.count == 0 || t.form != '+' && t.form != '$' {
		return t.from
	}
	return uint64(s.head.Last) + uint64(command.BoolInt(t.form == '$'))
}

func (t *tail) options(s *Series) rangeOptions {
	o := rangeOptions{period: period{1, 0}, count: t.maxCount}
	if from := t.start(s); from <= math.MaxInt64 {
		o.period = period{int64(from), math.MaxInt64}
	}
	return o
}

// hasEnough reports whether s has minCount samples for the call. It decodes at most one chunk.
func (t *tail) hasEnough(v *keyspace.View, s *Series) bool {
	p := s.retained(t.options(s).period)
	if int64(s.count) < t.minCount || p.from > min(p.to, s.head.Last) {
		return false
	}
	if t.minCount == 1 {
		return true
	}
	missing := t.minCount
	for rank := s.chunkCount() - 1; rank >= 0 && missing > 0; rank-- {
		v.Spend(command.RankSteps)
		c := s.chunkAt(rank)
		if c.First < p.from {
			r := reader{series: s, view: v}
			return int64(len(r.read(rank, p))) >= missing
		}
		missing -= int64(c.Count)
	}
	return missing <= 0
}

func cmdRead(v *keyspace.View, args command.Args, w *resp.Writer) error {
	t, err := parseTail(args)
	if err != nil {
		return err
	}
	e, exists := v.Get(args[1])
	s := seriesOf(e, exists)
	if exists && s == nil {
		return resp.ErrWrongType
	}
	if v.Empty = t.blocks && !t.ready(v, s); v.Empty && t.form != awaitsKey && t.form != awaitsSamples {
		return errCannotBlock // a caller that can wait discards this reply
	}
	var rows []sample
	if s != nil {
		r := ranger{rangeOptions: t.options(s), view: v}
		if rows, err = r.run(args[1], s); err != nil {
			v.Empty = false
			return err
		}
	}
	writeRows(w, rows, 1)
	return nil
}

// ready reports whether a call with BLOCK need not wait. s is nil if the key does not exist.
func (t *tail) ready(v *keyspace.View, s *Series) bool {
	if s == nil {
		return t.form == awaitsSamples
	}
	return t.hasEnough(v, s)
}

// Serves implements command.Reader.
func (t *tail) Serves(w command.Wait, v *keyspace.View, _ int) int {
	e, exists := v.Peek(w.Keys[0])
	if s := seriesOf(e, exists); exists && s == nil || t.ready(v, s) {
		return math.MaxInt
	}
	return 0
}

// Stale implements command.Reader.
func (t *tail) Stale(command.Wait, *keyspace.View, int64) bool { return false }

// Resolve implements command.Reader.
func (t *tail) Resolve(w command.Wait, v *keyspace.View, args command.Args) command.Args {
	s := peek(v, w.Keys[0])
	if t.from = t.start(s); s != nil {
		t.form = awaitsSamples
	} else if t.form != awaitsSamples {
		t.form = awaitsKey
	}
	args = slices.Clone(args)
	args[2] = strconv.AppendUint([]byte{t.form}, t.from, 10)
	return args
}
