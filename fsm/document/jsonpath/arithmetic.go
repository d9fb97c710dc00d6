package jsonpath

import (
	"math"

	"github.com/raftkv/raftkv/fsm/libm"
)

// arithmetic returns the function of a binary operator. Integers stay integers unless they are divided or overflow.
func arithmetic(symbol byte) function {
	return func(w *walker, x result, args []result) result {
		y := args[0]
		if !x.isNumber() || !y.isNumber() {
			return result{}
		}
		i, isInt := x.value.Int()
		if j, ok := y.value.Int(); ok && isInt {
			if r, exact := onIntegers(symbol, i, j); exact {
				return r
			}
		}
		switch a, b := x.value.Float(), y.value.Float(); symbol {
		case '+':
			return float(a + b)
		case '-':
			return float(a - b)
		case '*':
			return float(a * b)
		case '/':
			return float(a / b)
		default:
			_, high := math.Frexp(a)
			_, low := math.Frexp(b)
			w.meter.Spend(2 * max(high-low, 0)) // one round for each bit of the quotient
			return float(libm.Mod(a, b))
		}
	}
}

// onIntegers applies an operator. exact is false if the result must be computed with floats.
func onIntegers(symbol byte, a, b int64) (r result, exact bool) {
	switch {
	case symbol == '+' && (a+b > a) == (b > 0):
		return integer(a + b), true
	case symbol == '-' && (a-b < a) == (b > 0):
		return integer(a - b), true
	case symbol == '*' && (a == 0 || a*b/a == b && (a != -1 || b != math.MinInt64)):
		return integer(a * b), true
	case symbol != '%':
		return r, false
	case b == 0 || a == math.MinInt64 && b == -1:
		return r, true
	}
	return integer(a % b), true
}

func affirm(_ *walker, x result, _ []result) result {
	if !x.isNumber() {
		return result{}
	}
	return result{kind: constant, value: x.value}
}

func negate(_ *walker, x result, _ []result) result {
	if !x.isNumber() {
		return result{}
	}
	if n, ok := x.value.Int(); ok && n != math.MinInt64 {
		return integer(-n)
	}
	return float(-x.value.Float())
}

func abs(_ *walker, x result, _ []result) result {
	if !x.isNumber() {
		return result{}
	}
	switch n, ok := x.value.Int(); {
	case !ok:
		return float(math.Abs(x.value.Float()))
	case n == math.MinInt64:
		return result{}
	default:
		return integer(max(n, -n))
	}
}

func rounding(round func(float64) float64) function {
	return func(_ *walker, x result, _ []result) result {
		if n, ok := rounded(x, round); ok {
			return integer(n)
		}
		return result{}
	}
}

func truncated(x result) (n int64, ok bool) { return rounded(x, math.Trunc) }

// rounded converts a number to an integer. ok is false if x is not a number, or is out of range.
func rounded(x result, round func(float64) float64) (n int64, ok bool) {
	if !x.isNumber() {
		return 0, false
	}
	if n, ok := x.value.Int(); ok {
		return n, true
	}
	if f := round(x.value.Float()); -(1<<63) <= f && f < 1<<63 {
		return int64(f), true
	}
	return 0, false
}
