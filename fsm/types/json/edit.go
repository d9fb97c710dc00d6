package json

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/document/jsonpath"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
)

// write is the state of a running command that changes documents. It builds new roots, and stores them only once
// nothing can fail.
type write struct {
	call
	txn *keyspace.Txn

	grown int // bytes that the drafts have gained

	// See effects.go.
	unportable  bool // another server might execute the command differently
	effects     []effect
	unspellable bool // an effect has no valid path
}

// writer returns the handler of such a command.
func writer(run func(*write) error) func(*keyspace.Txn, command.Args, *resp.Writer) error {
	return func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		c := write{call: newCall(&t.View, args, w), txn: t}
		return c.finish(run(&c))
	}
}

// draft is the next state of a key.
type draft struct {
	key     []byte
	doc     *Document      // nil if the key is absent
	root    document.Value // valid if doc is set or changed is true
	peak    int            // the largest Size of root, up to which memory is reserved
	changed bool
}

// open returns the draft of the command's key.
func (c *write) open() (d draft, err error) {
	d.key = c.args[1]
	if d.doc, _, err = keyspace.Edit[*Document](c.txn, d.key); err != nil {
		return d, errWrongType
	}
	c.begin(&d)
	return d, nil
}

func (c *write) begin(d *draft) {
	if d.doc != nil {
		d.root, d.peak = d.doc.root, d.doc.root.Size()
		c.allow(d.peak)
	}
}

// openExisting is like open, but fails if the key is absent. It also locates the matches of a path.
func (c *write) openExisting(path []byte) (d draft, matches []match, err error) {
	if d, err = c.open(); err != nil {
		return d, nil, err
	}
	if d.doc == nil {
		return d, nil, errNoKey
	}
	p, err := c.compile(path)
	if err != nil {
		return d, nil, err
	}
	return d, c.locate(d.root, p), nil
}

// match is a value in the document as it was before the command.
type match struct {
	at    []document.PathElement
	value document.Value
	index int // among the matches
}

func (c *write) locate(root document.Value, p *jsonpath.Path) (matches []match) {
	const matchBytes = 64
	c.unportable = c.unportable || !p.Plain()
	p.Locate(root, &c.meter, func(at []document.PathElement, v document.Value) bool {
		matches = command.AppendReserved(c.view, matches, match{slices.Clone(at), v, len(matches)}, matchBytes)
		return c.meter.Reserve(valueBytes*len(at)) && c.meter.Spend(4*matchSteps+4*len(at))
	})
	return matches
}

// sortInnermostFirst orders matches so that editing one does not move a later one: descendants come before their
// ancestors, and higher indexes first. It returns false if the meter has run out.
func (c *write) sortInnermostFirst(matches []match) bool {
	if len(matches) < 2 {
		return true
	}
	weight := 0
	for _, m := range matches {
		for _, s := range m.at {
			weight += 1 + len(s.Name)/128
		}
	}
	if !c.meter.Spend(command.SortSteps(len(matches)) * (1 + weight/len(matches)/2)) {
		return false
	}
	slices.SortFunc(matches, func(a, b match) int {
		for i := range min(len(a.at), len(b.at)) {
			if order := compareElements(a.at[i], b.at[i]); order != 0 {
				return order
			}
		}
		return cmp.Or(cmp.Compare(len(b.at), len(a.at)), cmp.Compare(a.index, b.index))
	})
	return true
}

// compareElements orders siblings as Redis does, which decides the order of members after several are deleted. It treats
// a numeric name like an index.
func compareElements(a, b document.PathElement) int {
	return cmp.Or(cmp.Compare(b.Index, a.Index), compareNumbers(a.Name, b.Name), bytes.Compare(a.Name, b.Name))
}

func compareNumbers(a, b []byte) int {
	x, aIsNumber := decimal.ParseInt(a)
	y, bIsNumber := decimal.ParseInt(b)
	if aIsNumber, bIsNumber = aIsNumber && x >= 0, bIsNumber && y >= 0; aIsNumber && bIsNumber {
		return cmp.Compare(y, x)
	}
	return command.BoolInt(aIsNumber) - command.BoolInt(bIsNumber)
}

// outermost returns the distinct matches that are not inside another, in the order of sortInnermostFirst.
func (c *write) outermost(matches []match) []match {
	if !c.sortInnermostFirst(matches) {
		return nil
	}
	kept := len(matches)
	for _, m := range slices.Backward(matches) {
		if kept == len(matches) || !contains(matches[kept].at, m.at) {
			kept--
			matches[kept] = m
		}
	}
	return matches[kept:]
}

func contains(outer, inner []document.PathElement) bool {
	return len(outer) <= len(inner) && slices.EqualFunc(outer, inner[:len(outer)], func(a, b document.PathElement) bool { return compareElements(a, b) == 0 })
}

// update replaces the value at a location, if there is one, by the result of edit, unless that returns false.
func (c *write) update(d *draft, at []document.PathElement, edit func(document.Value) (document.Value, bool)) (changed bool, err error) {
	root, changed := d.root.Update(at, &c.meter, edit)
	if !changed {
		return false, c.check()
	}
	return true, c.setRoot(d, root)
}

func (c *write) setRoot(d *draft, root document.Value) error {
	size := root.Size()
	if size > max(MaxSize, d.peak) {
		return errTooLarge
	}
	added := max(size-d.peak, 0)
	if c.grown += added; int64(c.grown) > c.given && !c.view.Memory.MayGrow(c.grown) { // a path has multiplied a value
		return resp.LimitError(resp.ErrGrowth)
	}
	c.meter.Reserve(added)
	d.root, d.peak, d.changed = root, max(size, d.peak), true
	return c.check()
}

// check returns an error if the meter has run out.
func (c *write) check() error {
	if c.meter.Exhausted() {
		return errTooMuchWork
	}
	return nil
}

// checkDepth returns an error if a value of the given depth does not fit inside so many containers.
func checkDepth(containers, depth int) error {
	if containers+depth > document.MaxDepth {
		return errDepth
	}
	return nil
}

// commit stores a draft, if it has changed, and publishes an event. The reply must have been written, because the old
// root may be overwritten.
func (c *write) commit(d *draft, event string) error {
	err := c.check()
	if err == nil && d.changed {
		c.store(d, c.meter.Steps)
		c.txn.Notify(keyspace.Modules, event, d.key)
		c.emit()
	}
	return err
}

// store writes a draft whose edits have taken the given steps.
func (c *write) store(d *draft, steps int) {
	const copiedPerStep = 32
	if d.doc == nil {
		c.txn.Set(d.key, &Document{root: d.root}, 0)
		return
	}
	d.doc.set(d.root, max(d.peak-d.root.Size(), 0)+copiedPerStep*steps)
	c.txn.Changed(d.key)
}

// operation is what a command does to each match of a certain kind.
type operation struct {
	accepts func(document.Value) bool
	// mismatch is the error if a legacy path has no acceptable match.
	mismatch resp.Error
	// shifts is set if apply moves the elements of an array.
	shifts bool
	// computes is set if the effect is the new value, rather than the command.
	computes bool
	// apply handles a value inside depth containers.
	apply func(v document.Value, depth int) (result, error)
	// applyToElement, if set, replaces apply for the elements of arrays.
	applyToElement func(v document.Value, depth int) (result, error)
}

// result is the outcome of an operation. If it is not done, nothing changes and the reply is null.
type result struct {
	value, reply document.Value
	done         bool
	args         command.Args // if set, they replace those after the path in the effect
}

// results holds a result for each match, and the latest.
type results struct {
	draft
	legacy bool
	all    []result
	last   result
	// mismatch is set if the path is a legacy path and has no acceptable match.
	mismatch error
}

// run applies op to the matches of a path in the command's key.
func (c *write) run(path []byte, op operation) (r results, err error) {
	const resultBytes = 96
	var matches []match
	if r.draft, matches, err = c.openExisting(path); err != nil {
		return r, err
	}
	if !c.meter.Reserve(resultBytes*len(matches)) || !command.ReserveReply(c.view, command.NumberReply*len(matches)) {
		return r, resp.ErrWorkingMemory
	}
	r.legacy, r.all = c.isLegacy(path), make([]result, len(matches))
	if matches = slices.DeleteFunc(matches, func(m match) bool { return !op.accepts(m.value) }); r.legacy && len(matches) == 0 {
		r.mismatch = op.mismatch
	}
	if op.shifts && !c.sortInnermostFirst(matches) {
		return r, c.check()
	}
	for _, m := range matches {
		if r.last, err = c.applyAt(&r.draft, m.at, op); err != nil {
			return r, err
		}
		r.all[m.index] = r.last
	}
	return r, nil
}

func (c *write) applyAt(d *draft, at []document.PathElement, op operation) (r result, failure error) {
	if op.applyToElement != nil && len(at) > 0 && at[len(at)-1].Index >= 0 {
		op.apply = op.applyToElement
	}
	changed, err := c.update(d, at, func(v document.Value) (document.Value, bool) {
		r, failure = op.apply(v, len(at))
		return r.value, r.done && failure == nil
	})
	switch {
	case !changed || !c.unportable:
	case op.computes:
		c.recordSet(d, at, r.value)
	case r.args != nil:
		c.recordCall(d, at, strings.ToUpper(string(c.args[0])), r.args)
	default:
		c.recordCall(d, at, strings.ToUpper(string(c.args[0])), c.args[3:])
	}
	r.value, r.args = document.Value{}, nil // a later edit may make the value garbage
	return r, cmp.Or(failure, err)
}

// reply writes the latest result for a legacy path, and otherwise all results.
func (c *write) reply(r *results, write func(document.Value) error) error {
	list := r.all
	switch {
	case r.mismatch != nil:
		return r.mismatch
	case r.legacy:
		list = []result{r.last}
	default:
		c.w.Array(len(list))
	}
	for _, each := range list {
		if !each.done {
			c.w.Null()
		} else if err := write(each.reply); err != nil {
			return err
		}
	}
	return nil
}

// runForLengths executes a command whose operation replies with an integer.
func (c *write) runForLengths(path []byte, event string, op operation) error {
	r, err := c.run(path, op)
	if err == nil {
		err = c.reply(&r, func(length document.Value) error {
			n, _ := length.Int()
			c.w.Int(n)
			return nil
		})
	}
	if err != nil {
		return err
	}
	return c.commit(&r.draft, event)
}

func withLength(v document.Value, n int) result {
	return result{value: v, reply: document.NewInt(int64(n)), done: true}
}

func is(kind document.Kind) func(document.Value) bool {
	return func(v document.Value) bool { return v.Kind() == kind }
}
