package aggregate

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/search/schema/expr"
)

// maxSampleSize limits RANDOM_SAMPLE, as in Redis.
const maxSampleSize = 1000

type reducerKind uint8

const (
	count reducerKind = iota
	sum
	average
	minimum
	maximum
	deviation
	quantile
	countDistinct
	toList
	firstValue
	randomSample
	collect
)

var reducerKinds = map[string]reducerKind{
	"COUNT": count, "SUM": sum, "AVG": average, "MIN": minimum, "MAX": maximum, "STDDEV": deviation, "QUANTILE": quantile,
	"COUNT_DISTINCT": countDistinct, "COUNT_DISTINCTISH": countDistinct, "TOLIST": toList, "FIRST_VALUE": firstValue,
	"RANDOM_SAMPLE": randomSample, "COLLECT": collect,
}

// A reducer computes one value for each group. All reducers are exact.
type reducer struct {
	kind     reducerKind
	column   int
	fraction float64  // of QUANTILE
	size     int      // of RANDOM_SAMPLE
	by       *sortKey // of FIRST_VALUE, or nil

	collection *collection // of COLLECT
}

// A State is what a reducer has gathered for one group. The zero value is the state without rows.
type State struct {
	N          int          // the rows or numbers so far
	X          float64      // their sum, minimum, maximum or mean
	Squares    float64      // the sum of their squared distances from the mean
	Numbers    []float64    // for QUANTILE
	Values     []expr.Value // the distinct values
	Candidates []Candidate  // for FIRST_VALUE and RANDOM_SAMPLE, the best first
	Collected  *Collected   // for COLLECT; nil without rows

	seen map[string]bool // the identities of Values
}

// A Candidate is a value that is chosen if its rank is among the lowest.
type Candidate struct {
	Value, Rank expr.Value
}

// reducerCall holds the arguments of a REDUCE.
type reducerCall struct {
	name, alias string
	args        [][]byte
}

func (p *parser) parseReducerCall() reducerCall {
	c := reducerCall{name: p.Text("REDUCE")}
	if c.args = p.Counted(expr.Clip(c.name)); p.Accept("AS") {
		c.alias = p.Text("AS")
		return c
	}
	var words []string
	for _, arg := range c.args {
		words = append(words, strings.TrimLeft(string(arg), "@"))
	}
	c.alias = strings.ToLower("__generated_alias" + c.name + strings.Join(words, ","))
	return c
}

func (p *parser) compileReducer(c reducerCall) (r reducer) {
	w, name := schema.NewWords(c.args), strings.ToUpper(expr.Clip(c.name))
	property := func() int {
		if w.Len() == 0 {
			p.Failf("Missing arguments for %s", name)
		}
		return p.read(strings.TrimPrefix(w.Text(name), "@"), "Property is not present in document or pipeline: `%s`")
	}
	kind, known := reducerKinds[name]
	switch r.kind = kind; {
	case name == "HLL" || name == "HLL_SUM":
		p.Fail(schema.Unsupported("REDUCE " + name))
	case !known:
		p.Failf("No such reducer: %s", expr.Clip(c.name))
	case kind == collect:
		r.collection = p.compileCollection(w)
	case kind != count:
		r.column = property()
	case w.Len() > 0:
		p.Failf("Count accepts 0 values only")
	}
	switch {
	case kind == quantile:
		if r.fraction = w.Float("QUANTILE"); r.fraction > 1 {
			p.Failf("Percentage must be between 0.0 and 1.0")
		}
	case kind == randomSample:
		if r.size = w.Int("<sample size>", 0, math.MaxInt); r.size > maxSampleSize {
			p.Failf("Sample size too large")
		}
	case kind == firstValue && w.Accept("BY"):
		r.by = &sortKey{column: property()}
		r.by.descending = !w.Accept("ASC") && w.Accept("DESC")
	}
	if p.Fail(w.Err()); w.Len() > 0 {
		at := len(c.args) - w.Len()
		p.Failf("Unknown argument `%s` at position %d for %s", expr.Clip(w.Text("")), at, name)
	}
	return r
}

func (r *reducer) add(x *execution, s *State, row *Row) {
	switch r.kind {
	case count:
		s.N++
		return
	case collect:
		r.collection.add(x, s, row)
		return
	}
	v := row.Values[r.column]
	switch {
	case r.kind == firstValue && r.by != nil:
		r.offer(x, s, Candidate{v, row.Values[r.by.column]})
	case r.kind == firstValue:
		r.offer(x, s, Candidate{Value: v})
	case v.Kind == expr.Missing:
	case r.kind == randomSample:
		r.offer(x, s, Candidate{v, expr.NumberValue(rand.Float64())})
	case v.Kind == expr.List && (r.kind == toList || r.kind == deviation || r.kind == quantile):
		for i := 0; i < len(v.List) && x.spend(rowWork); i++ {
			r.addValue(x, s, v.List[i])
		}
	default:
		r.addValue(x, s, v)
	}
}

func (r *reducer) addValue(x *execution, s *State, v expr.Value) {
	if r.kind == toList || r.kind == countDistinct {
		s.addDistinct(x, v)
	} else if f, ok := v.Float(); ok {
		r.merge(x, s, &State{N: 1, X: f, Numbers: []float64{f}})
	}
}

func (s *State) addDistinct(x *execution, v expr.Value) {
	if x.key = appendIdentity(x.key[:0], &v); s.seen[string(x.key)] {
		return
	}
	if s.seen == nil {
		const emptyMapSize = 256
		s.seen = make(map[string]bool)
		x.hold(emptyMapSize)
	}
	s.seen[string(x.key)], s.Values = true, appendReserved(x, s.Values, v)
	x.hold(2 * v.Size())
}

// offer keeps c if it is among the best candidates so far.
func (r *reducer) offer(x *execution, s *State, c Candidate) {
	size := r.size
	if r.kind == firstValue {
		size = 1
	}
	at, _ := slices.BinarySearchFunc(s.Candidates, c, func(kept, c Candidate) int { return cmp.Or(r.compareRanks(&kept.Rank, &c.Rank), -1) })
	if at == size {
		return
	}
	if len(s.Candidates) == size {
		last := s.Candidates[size-1]
		s.Candidates = s.Candidates[:size-1]
		x.hold(-last.Value.Size() - last.Rank.Size())
	}
	s.Candidates = slices.Insert(s.Candidates, at, c)
	x.hold(c.Value.Size() + c.Rank.Size())
}

// compareRanks puts missing and null ranks last.
func (r *reducer) compareRanks(v, w *expr.Value) int {
	switch {
	case v.Kind <= expr.Null || w.Kind <= expr.Null:
		return cmp.Compare(max(w.Kind, expr.Null), max(v.Kind, expr.Null))
	case r.by != nil && r.by.descending:
		return compareValues(w, v)
	}
	return compareValues(v, w)
}

// merge adds the rows of other to s.
func (r *reducer) merge(x *execution, s, other *State) {
	if r.kind == collect {
		r.collection.merge(x, s, other.Collected)
		return
	}
	for i := 0; i < len(other.Values) && x.spend(rowWork); i++ {
		s.addDistinct(x, other.Values[i])
	}
	for _, c := range other.Candidates {
		r.offer(x, s, c)
	}
	switch n, m := float64(s.N), float64(other.N); {
	case r.kind == quantile:
		s.Numbers = appendReserved(x, s.Numbers, other.Numbers...)
		x.hold(16 * len(other.Numbers)) // including spare capacity
	case m == 0:
	case n == 0:
		s.X, s.Squares = other.X, other.Squares
	case r.kind == minimum:
		s.X = min(s.X, other.X)
	case r.kind == maximum:
		s.X = max(s.X, other.X)
	case r.kind == deviation: // the parallel form of Welford's algorithm
		delta := other.X - s.X
		s.X, s.Squares = s.X+delta*m/(n+m), s.Squares+other.Squares+delta*delta*n*m/(n+m)
	default:
		s.X += other.X
	}
	s.N += other.N
}

func (r *reducer) result(x *execution, s *State) expr.Value {
	switch r.kind {
	case collect:
		return r.collection.result(x, s.Collected)
	case toList:
		return expr.ListValue(s.Values)
	case firstValue:
		if len(s.Candidates) == 0 || s.Candidates[0].Value.Kind == expr.Missing {
			return expr.NullValue()
		}
		return s.Candidates[0].Value
	case randomSample:
		var sample []expr.Value
		for _, c := range s.Candidates {
			sample = append(sample, c.Value)
		}
		return expr.ListValue(sample)
	}
	return expr.NumberValue(r.number(s))
}

func (r *reducer) number(s *State) float64 {
	switch n := float64(s.N); {
	case r.kind == count:
		return n
	case r.kind == countDistinct:
		return float64(len(s.Values))
	case r.kind == deviation:
		return math.Sqrt(s.Squares / max(n-1, 1))
	case r.kind == minimum && n == 0:
		return math.Inf(1)
	case r.kind == maximum && n == 0:
		return math.Inf(-1)
	case n == 0:
		return math.NaN()
	case r.kind == average:
		return s.X / n
	case r.kind == quantile:
		slices.Sort(s.Numbers)
		return s.Numbers[max(int(math.Ceil(r.fraction*n))-1, 0)]
	}
	return s.X
}
