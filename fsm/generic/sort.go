package generic

import (
	"bytes"
	"math"
	"math/bits"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/hash"
	"github.com/raftkv/raftkv/fsm/types/list"
	"github.com/raftkv/raftkv/fsm/types/set"
	"github.com/raftkv/raftkv/fsm/types/zset"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/spec"
)

const (
	sortCost     = "O(N+M*log(M)) with N the number of members and M the number of those returned"
	sortPatterns = "[BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] [ALPHA]"
)

var declSort = command.Command{
	Command: spec.Command{
		Name: "SORT", Syntax: "key " + sortPatterns + " [STORE destination]",
		Group: spec.Generic, NoGroupCategory: true, Categories: sortCategories, Flags: spec.DenyOOM,
		Keys: append(sortKeys(), spec.KeySpec{Unknown: true, Flags: spec.OW | spec.Update, Options: []string{"STORE"},
			Notes: "For the optional STORE keyword. It is marked 'unknown' because the keyword can appear anywhere in the argument array"}),
		CallKeys: sortCallKeys, CallPattern: sortCallPattern,
		Since: "1.0.0", Cost: sortCost,
		Summary: "Sorts the members of a list, set or sorted set, by their own values or by values in other keys.",
	},
	Write:       cmdSort,
	Repeats:     &command.Repeats{Size: repeatedGets, Steps: repeatedGetSteps},
	Grows:       sortGrowth,
	Expands:     expandsBySort,
	LooksUp:     lookUpForSort,
	Effects:     command.AsValues,
	LegacySteps: legacySort,
}

const sortCategories = spec.CatSet | spec.CatSortedSet | spec.CatList | spec.CatDangerous

func sortKeys() []spec.KeySpec {
	return []spec.KeySpec{spec.KeyAt(1, spec.RO|spec.Access), {Unknown: true, Flags: spec.RO | spec.Access, Options: []string{"BY", "GET"},
		Notes: "For the optional BY/GET keyword. It is marked 'unknown' because the key names derive from the content of the key we sort"}}
}

// sortCallKeys returns the keys that a SORT call names directly: the source and the last STORE
// destination.
func sortCallKeys(args [][]byte) []spec.KeyPos {
	keys := []spec.KeyPos{{Pos: 1, Flags: spec.RO | spec.Access}}
	if o, _ := parseSort(args, false); o.storeAt > 0 {
		keys = append(keys, spec.KeyPos{Pos: o.storeAt, Flags: spec.OW | spec.Update})
	}
	return keys
}

// sortCallPattern returns the index of the first option that names keys by pattern, or 0.
func sortCallPattern(args [][]byte) int {
	o, _ := parseSort(args, false)
	return o.patternAt
}

func cmdSort(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	o, err := parseSort(args, false)
	if err != nil {
		return err
	}
	if o.storeAt == 0 && w == nil && t.ClusterVersion < feature.FullStepCosts { // no reply, no write and no charge, so skip the sort
		return nil
	}
	s, err := o.sort(&t.View, args[1])
	if err != nil {
		return err
	}
	if o.storeAt == 0 {
		return s.reply(w)
	}
	l := new(list.List)
	err = s.each(func(value []byte, _ bool) {
		if t.Memory.Reserve(list.TightCost(len(value))) {
			l.PushBack(value)
		}
	})
	if err != nil {
		return err
	}
	command.Store(t, command.Event{Class: keyspace.Lists, Name: "sortstore", Key: args[o.storeAt]}, l, w)
	return nil
}

var declSortRO = command.Command{
	Command: spec.Command{
		Name: "SORT_RO", Syntax: "key " + sortPatterns,
		Group: spec.Generic, NoGroupCategory: true, Categories: sortCategories, Keys: sortKeys(),
		CallKeys:    func([][]byte) []spec.KeyPos { return []spec.KeyPos{{Pos: 1, Flags: spec.RO | spec.Access}} },
		CallPattern: sortCallPattern,
		Since:       "7.0.0", Cost: sortCost,
		Summary: "Sorts like SORT, but cannot store the result.",
	},
	Read:        cmdSortRO,
	LooksUp:     lookUpForSort,
	LegacySteps: legacySort,
}

func cmdSortRO(v *keyspace.View, args command.Args, w *resp.Writer) error {
	o, err := parseSort(args, true)
	if err != nil {
		return err
	}
	s, err := o.sort(v, args[1])
	if err != nil {
		return err
	}
	return s.reply(w)
}

type sortOptions struct {
	by            []byte // nil sorts by the members themselves
	noSort        bool   // BY was given a name without '*'
	offset, count int64  // a negative count means no limit
	get           [][]byte
	desc, alpha   bool
	storeAt       int // index of the destination argument, or 0
	patternAt     int // index of the first option that names keys by pattern, or 0
}

func parseSort(args command.Args, readOnly bool) (o sortOptions, err error) {
	o.count = -1
	for i := 2; i < len(args); i++ {
		left := len(args) - i - 1
		switch arg := args[i]; {
		case command.Is(arg, "ASC"):
			o.desc = false
		case command.Is(arg, "DESC"):
			o.desc = true
		case command.Is(arg, "ALPHA"):
			o.alpha = true
		case command.Is(arg, "LIMIT") && left >= 2:
			if o.offset, err = command.ParseInt(args[i+1]); err == nil {
				o.count, err = command.ParseInt(args[i+2])
			}
			if err != nil {
				return o, err
			}
			i += 2
		case command.Is(arg, "STORE") && left >= 1 && !readOnly:
			i++
			o.storeAt = i
		case command.Is(arg, "BY") && left >= 1:
			i++
			o.by = args[i]
			if starIndex(o.by) < 0 {
				o.noSort = true
			} else if o.patternAt == 0 {
				o.patternAt = i - 1
			}
		case command.Is(arg, "GET") && left >= 1:
			i++
			o.get = append(slices.Grow(o.get, (left+1)/2), args[i])
			if o.patternAt == 0 {
				o.patternAt = i - 1
			}
		default:
			return o, resp.ErrSyntax
		}
	}
	return o, nil
}

// starIndex returns the index of the first '*' before any NUL, or -1.
func starIndex(pattern []byte) int {
	if i := bytes.IndexAny(pattern, "*\x00"); i >= 0 && pattern[i] == '*' {
		return i
	}
	return -1
}

// sortSource is a collection that SORT can read.
type sortSource struct {
	len     int
	ordered bool // has a natural order, which BY without a pattern preserves
	paged   bool // its members may be on disk, so holding them takes memory
	// each calls fn for the members until fn returns false. It omits the first skip members, and
	// iterates in reverse if desc is set. Unordered sources ignore skip and desc.
	each func(skip int, desc bool, fn func(member []byte) bool)
}

// copySteps returns the price of loading a member of an unordered source, which may have to clone it.
func (s sortSource) copySteps(member []byte) int {
	if s.ordered {
		return 0
	}
	return command.VisitSteps + command.CopySteps(len(member))
}

// sortable adapts value for SORT. ok is false for unsupported types.
func sortable(value keyspace.Value) (s sortSource, ok bool) {
	switch c := value.(type) {
	case *list.List:
		return sortSource{len: c.Len(), ordered: true, each: func(skip int, desc bool, fn func([]byte) bool) {
			if desc {
				c.Descend(c.Len()-1-skip, fn)
			} else {
				c.Ascend(skip, fn)
			}
		}}, true
	case *zset.Set:
		return sortSource{len: c.Len(), ordered: true, each: func(skip int, desc bool, fn func([]byte) bool) {
			one := func(member []byte, _ float64) bool { return fn(member) }
			if desc {
				c.Descend(0, c.Len()-skip, one)
			} else {
				c.Ascend(skip, c.Len(), one)
			}
		}}, true
	case *set.Set:
		return sortSource{len: c.Len(), each: func(_ int, _ bool, fn func([]byte) bool) {
			if !c.Ints() {
				c.Each(fn)
				return
			}
			c.Each(func(member []byte) bool { return fn(bigcopy.Clone(member)) }) // an intset reuses one buffer
		}}, true
	}
	return sortSource{}, false
}

type sortResult struct {
	view  *keyspace.View
	get   [][]byte
	items []sortItem

	coldSteps int // paid for the values of patterns that may be on disk
}

// sortItem is a member with its sort key.
type sortItem struct {
	member []byte
	score  float64
	text   []byte // sort key for ALPHA
	absent bool   // the BY lookup found nothing
}

const sortItemBytes = 2*command.SliceBytes + 2*command.WordBytes

// sort loads and sorts the collection at key.
func (o *sortOptions) sort(v *keyspace.View, key []byte) (*sortResult, error) {
	s := &sortResult{view: v, get: o.get}
	e, ok := v.Get(key)
	if !ok {
		return s, nil
	}
	value := e.Value()
	src, ok := sortable(value)
	if !ok {
		return nil, resp.ErrWrongType
	}
	if o.noSort && !src.ordered && (o.storeAt > 0 || v.Scripted) { // the result must be deterministic
		o.noSort, o.alpha, o.by = false, true, nil
	}
	from, to := o.limits(src.len)
	if _, is := value.(keyspace.Paged); is {
		src.paged = v.ChargesForCold()
	}
	if z, is := value.(*zset.Set); is {
		v.Spend(zset.LookupSteps(z))
	}
	if o.noSort && src.ordered {
		return s, s.load(src, from, to-from, o.desc)
	}
	if err := s.load(src, 0, src.len, false); err != nil {
		return nil, err
	}
	if !o.noSort {
		if err := o.loadSortKeys(s); err != nil {
			return nil, err
		}
		o.order(s.items)
		v.Spend(o.orderSteps(s.items))
	}
	s.items = s.items[from:to]
	return s, nil
}

// limits applies LIMIT to n members and returns the half-open index range.
func (o *sortOptions) limits(n int) (from, to int) {
	size := int64(n)
	first := min(max(o.offset, 0), size)
	count := min(max(o.count, -1), size)
	if count < 0 {
		count = size
	}
	return int(first), int(min(first+count, size))
}

func (s *sortResult) load(src sortSource, skip, n int, desc bool) error {
	if n == 0 || !s.view.Memory.Reserve(n*sortItemBytes) {
		return command.MemoryError(s.view)
	}
	s.items = make([]sortItem, 0, n)
	src.each(skip, desc, func(member []byte) bool {
		s.view.Spend(command.VisitSteps + src.copySteps(member))
		if src.paged && !s.view.Memory.Reserve(len(member)) {
			return false
		}
		s.items = append(s.items, sortItem{member: member})
		return len(s.items) < n
	})
	if len(s.items) < n {
		return resp.ErrWorkingMemory
	}
	return nil
}

const errLongWeights resp.LimitError = "ERR the values to sort by are longer than 512 MB together"

// loadSortKeys sets the text or score of each item. A missing score is 0.
func (o *sortOptions) loadSortKeys(s *sortResult) error {
	var invalid error
	total := 0
	for i := range s.items {
		it := &s.items[i]
		value, ok, coldSteps := it.member, true, s.coldSteps
		if o.by != nil {
			value, ok = s.lookUp(o.by, it.member)
			total += len(value)
		}
		if total > keyspace.MaxString && s.view.ClusterVersion >= feature.FullStepCosts { // a list may reference one long string many times
			return errLongWeights
		}
		if s.view.Exhausted() {
			return command.ErrOutOfSteps
		}
		switch {
		case s.usesTooManyColdValues():
			return errColdLookups
		case o.alpha && s.coldSteps > coldSteps: // the text would keep a whole value in memory
			if !s.view.Memory.Reserve(len(value)) {
				return resp.ErrWorkingMemory
			}
			it.text, it.absent = bytes.Clone(value), !ok
		case o.alpha:
			it.text, it.absent = value, !ok
			if o.by != nil && len(value) > keyspace.ChunkSize && !s.view.Memory.Reserve(len(value)) { // a copy
				return resp.ErrWorkingMemory
			}
		case ok:
			s.view.Spend(command.LookupSteps + command.ParseDoubleSteps(value))
			if it.score, ok = sortScore(value); !ok {
				invalid = resp.ErrSortScores // like Redis, finish all lookups before failing
			}
		}
	}
	return invalid
}

// sortScore parses a number like C's strtod, allowing leading spaces and stopping at a NUL. Empty
// text is 0.
func sortScore(text []byte) (score float64, ok bool) {
	score, n, outOfRange := cfloat.Strtod(string(text))
	subnormal := score != 0 && math.Abs(score) < 0x1p-1022 // strtod reports ERANGE
	ok = !outOfRange && !subnormal && !math.IsNaN(score)
	return score, ok && (n == len(text) || text[n] == 0)
}

// order sorts items. Items with equal numeric keys are ordered by member; items with equal BY
// strings keep their relative order. Strings compare bytewise, whereas Redis uses its locale unless
// STORE is given.
func (o *sortOptions) order(items []sortItem) {
	by := slices.SortFunc[[]sortItem] // equal items are identical, so stability is irrelevant
	if o.alpha && o.by != nil {
		by = slices.SortStableFunc[[]sortItem]
	}
	by(items, func(a, b sortItem) (cmp int) {
		switch {
		case a.score < b.score:
			cmp = -1
		case a.score > b.score:
			cmp = 1
		case !o.alpha:
			cmp = bigcopy.Compare(a.member, b.member)
		case a.absent || b.absent:
			cmp = command.BoolInt(b.absent) - command.BoolInt(a.absent)
		default:
			cmp = bigcopy.Compare(a.text, b.text)
		}
		if o.desc {
			return -cmp
		}
		return cmp
	})
}

// orderSteps returns the cost of order, given the sorted items. Long common prefixes cost extra.
func (o *sortOptions) orderSteps(items []sortItem) int {
	prefixes := 0
	for i := 1; i < len(items); i++ {
		if a, b := &items[i-1], &items[i]; o.alpha {
			prefixes += command.CompareSteps(a.text, b.text)
		} else if a.score == b.score {
			prefixes += command.CompareSteps(a.member, b.member)
		}
	}
	return command.SortSteps(len(items)) + prefixes*bits.Len(uint(len(items)))
}

// each calls fn for each result value in order. exists is false if a GET pattern matched nothing.
// The total size is capped, because GET can return the same value many times.
func (s *sortResult) each(fn func(value []byte, exists bool)) error {
	total := 0
	for i := range s.items {
		if len(s.get) == 0 {
			s.view.Spend(command.VisitSteps + command.CopySteps(len(s.items[i].member)))
			fn(s.items[i].member, true)
		}
		for _, pattern := range s.get {
			value, ok := s.lookUp(pattern, s.items[i].member)
			if s.usesTooManyColdValues() {
				return errColdLookups
			}
			if total += len(value); total > keyspace.MaxString {
				return resp.ErrReplyTooLong
			}
			if err := command.Prepay(s.view, command.VisitSteps+command.CopySteps(len(value))); err != nil {
				return err
			}
			fn(value, ok)
		}
	}
	return nil
}

func (s *sortResult) reply(w *resp.Writer) error {
	w.Array(len(s.items) * max(1, len(s.get)))
	return s.each(func(value []byte, exists bool) {
		switch {
		case !command.ReserveReply(s.view, len(value)+command.BulkOverhead):
		case exists:
			w.Bulk(value)
		default:
			w.Null()
		}
	})
}

// lookUp resolves a BY or GET pattern for member. It forms a key by replacing the pattern's
// first '*' with the member, and returns the string at that key. If the pattern ends in "->field",
// it returns that hash field instead. The pattern "#" yields the member itself. Source:
// redis/src/sort.c:lookupKeyByPattern.
func (s *sortResult) lookUp(pattern, member []byte) (value []byte, ok bool) {
	v := s.view
	if len(pattern) > 0 && pattern[0] == '#' && (len(pattern) == 1 || pattern[1] == 0) {
		return member, true
	}
	v.Spend(len(pattern) / 8)
	star := starIndex(pattern)
	if star < 0 {
		return nil, false
	}
	tail, field := pattern[star+1:], []byte(nil)
	text := command.CutNUL(tail)
	if arrow := bytes.Index(text, []byte("->")); arrow >= 0 && arrow+2 < len(text) {
		tail, field = tail[:arrow], tail[arrow+2:]
	}
	key := make([]byte, 0, star+len(member)+len(tail))
	key = bigcopy.Append(bigcopy.Append(bigcopy.Append(key, pattern[:star]), member), tail)
	v.Spend(command.ChangeSteps + 3*command.HashSteps(key))
	v.MarkUsed(key)
	s.chargeCold(key)
	if field != nil {
		h, err := hash.Find(v, key)
		if err != nil {
			return nil, false
		}
		f, ok := h.Get(field)
		return f.Value, ok
	}
	t, ok, err := v.String(key)
	if !ok || err != nil {
		return nil, false
	}
	v.Spend(command.CopySteps(t.Len()))
	const copies = 2 // Text.Bytes and sortScore
	if !v.Memory.Reserve(copies * t.Len()) {
		return nil, false
	}
	v.Memory.Release(copies * t.Len())
	return t.Bytes(), true
}
