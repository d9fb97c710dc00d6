package document

import (
	"bytes"
	"cmp"
)

// Compare orders two numbers, two strings, two booleans or two nulls. ok is false for any other pair.
func Compare(x, y Value) (order int, ok bool) {
	if x.IsNumber() && y.IsNumber() {
		i, isInt := x.Int()
		if j, ok := y.Int(); ok && isInt {
			return cmp.Compare(i, j), true
		}
		return cmp.Compare(x.Float(), y.Float()), true
	}
	switch kind := x.Kind(); {
	case kind != y.Kind() || x.IsContainer():
		return 0, false
	case kind == String:
		return bytes.Compare(x.Text(), y.Text()), true
	}
	return cmp.Compare(x.data[0], y.data[0]), true
}

// CompareSteps returns the price of Compare.
func CompareSteps(x, y Value) int { return 2 + min(len(x.data), len(y.data))/128 }

// Equality is a way to compare values deeply. The order of members never matters.
type Equality bool

// The equalities.
const (
	Strict  Equality = true  // 1 differs from 1.0
	Numeric Equality = false // 1 equals 1.0
)

// Equal reports whether x equals y.
func (q Equality) Equal(x, y Value, b *WorkMeter) bool {
	switch {
	case !b.Spend(CompareSteps(x, y)), x.Kind() != y.Kind() && (q == Strict || x.IsContainer()), x.Len() != y.Len():
		return false
	case x.Kind() == Array:
		i := 0
		for e := range x.Elements() {
			if other, _ := y.Index(i); !b.Spend(y.LookupSteps()) || !q.Equal(e, other, b) {
				return false
			}
			i++
		}
		return true
	case x.Kind() == Object:
		b.Spend(x.ScanSteps())
		for name, m := range x.Members() {
			if other, ok := y.Member(name); !b.Spend(y.LookupSteps()+len(name)/128) || !ok || !q.Equal(m, other, b) {
				return false
			}
		}
		return true
	}
	order, ok := Compare(x, y)
	return ok && order == 0
}
