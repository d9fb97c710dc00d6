package stdlib

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/lua"
)

func tableSort(c *lua.Call) error {
	t, n := length(c)
	if !c.Arg(2).IsNil() {
		checkFunction(c, 2)
	}
	if c.Err() != nil {
		return c.Err()
	}
	s := &sorter{call: c, table: t, order: c.Arg(2)}
	s.sort(1, n)
	return s.err
}

// sorter reproduces the exact comparisons and moves of Lua's quicksort, which scripts can observe
// through the order of equal values and the calls to their comparator. The comparator may modify
// the table or be inconsistent, so values are always reread.
type sorter struct {
	call  *lua.Call
	table *lua.Table
	order lua.Value // comparator; nil means <
	err   error     // once set, less returns false
}

func (s *sorter) sort(low, high int) {
	for low < high && s.err == nil {
		s.orderPair(low, high)
		if high-low == 1 {
			return
		}
		middle := (low + high) / 2
		if !s.orderPair(low, middle) {
			s.orderPair(middle, high)
		}
		if high-low == 2 || s.err != nil {
			return
		}
		pivot := s.table.GetInt(middle)
		s.store(middle, s.table.GetInt(high-1))
		s.store(high-1, pivot)
		i := s.partition(low, high, pivot)
		if s.err != nil {
			return
		}
		s.swap(high-1, i)
		// Recurse into the smaller part to bound the stack depth.
		if i-low < high-i {
			s.sort(low, i-1)
			low = i + 1
		} else {
			s.sort(i+1, high)
			high = i - 1
		}
	}
}

// orderPair swaps the values at low and high if they are out of order.
func (s *sorter) orderPair(low, high int) (swapped bool) {
	a, b := s.table.GetInt(low), s.table.GetInt(high)
	if !s.less(b, a) {
		return false
	}
	s.store(low, b)
	s.store(high, a)
	return true
}

// partition partitions the range around pivot, which is stored at high-1, and returns the split
// point.
func (s *sorter) partition(low, high int, pivot lua.Value) int {
	i, j := low, high-1
	for {
		var up, down lua.Value
		for i++; ; i++ {
			if up = s.table.GetInt(i); !s.less(up, pivot) {
				break
			}
			if i > high {
				s.fail(s.call.Errorf("invalid order function for sorting"))
			}
		}
		for j--; ; j-- {
			if down = s.table.GetInt(j); !s.less(pivot, down) {
				break
			}
			if j < low {
				s.fail(s.call.Errorf("invalid order function for sorting"))
			}
		}
		if j < i || s.err != nil {
			return i
		}
		s.store(i, down)
		s.store(j, up)
	}
}

func (s *sorter) swap(i, j int) {
	a, b := s.table.GetInt(i), s.table.GetInt(j)
	s.store(i, b)
	s.store(j, a)
}

func (s *sorter) store(i int, v lua.Value) {
	if err := s.table.BeginWrite(); err != nil {
		s.fail(err)
	}
	if s.err == nil {
		s.table.SetInt(i, v)
	}
}

func (s *sorter) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

func (s *sorter) less(a, b lua.Value) bool {
	if s.err != nil {
		return false
	}
	if err := s.call.Step(1); err != nil {
		s.fail(err)
		return false
	}
	if s.order.IsNil() {
		less, err := lessThan(s.call, a, b)
		if err != nil {
			s.fail(err)
		}
		return less && err == nil
	}
	results, err := s.call.Call(s.order, a, b)
	if err != nil {
		s.fail(err)
		return false
	}
	return len(results) > 0 && results[0].Truth()
}

// lessThan evaluates a < b.
func lessThan(c *lua.Call, a, b lua.Value) (bool, error) {
	if x, ok := a.Number(); ok {
		if y, ok := b.Number(); ok {
			return x < y, nil
		}
	}
	if x, ok := a.Text(); ok {
		if y, ok := b.Text(); ok {
			return x < y, c.Step(min(len(x), len(y)) / 64)
		}
	}
	kind := a.Kind()
	if kind != b.Kind() {
		return false, errors.New("attempt to compare " + kind.String() + " with " + b.Kind().String())
	}
	if t, u := a.Table(), b.Table(); t != nil && t.Meta != nil && u.Meta != nil {
		if f := t.Meta.GetString("__lt"); !f.IsNil() && f.Equal(u.Meta.GetString("__lt")) {
			results, err := c.Call(f, a, b)
			return err == nil && len(results) > 0 && results[0].Truth(), err
		}
	}
	return false, errors.New("attempt to compare two " + kind.String() + " values")
}
