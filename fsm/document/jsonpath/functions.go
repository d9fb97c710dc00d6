package jsonpath

import (
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/libm"
)

// function computes a result from its first argument x and the others. It charges for work beyond callSteps.
type function func(w *walker, x result, args []result) result

// functionNamed returns the function for a call with n arguments. As in Redis, an invalid call yields nothing.
func functionNamed(name string, n int) function {
	switch {
	case name == "concat":
		return concat
	case name == "match" || name == "search":
		return matcher(name == "match")
	case name == "index" && n == 2:
		return index
	case name == "append" && n == 2:
		return appendValue
	case n == 1:
		return unaryFunction(name)
	}
	return unknown
}

func unaryFunction(name string) function {
	switch name {
	case "length":
		return length
	case "count":
		return count
	case "value":
		return value
	case "keys":
		return keys
	case "first":
		return func(w *walker, x result, _ []result) result { return w.element(x, 0) }
	case "last":
		return func(w *walker, x result, _ []result) result { return w.element(x, -1) }
	case "abs":
		return abs
	case "ceiling":
		return rounding(math.Ceil)
	case "floor":
		return rounding(math.Floor)
	case "sum", "min", "max", "avg", "stddev":
		return func(w *walker, x result, _ []result) result { return w.aggregate(name, x) }
	}
	return unknown
}

func unknown(*walker, result, []result) result { return result{} }

func integer(n int64) result { return result{kind: constant, value: document.NewInt(n)} }

// float returns nothing for a number that JSON cannot express.
func float(f float64) result {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return result{}
	}
	return result{kind: constant, value: document.NewFloat(f)}
}

func length(w *walker, x result, _ []result) result {
	if n, ok := w.length(x); ok {
		return integer(int64(n))
	}
	return result{}
}

func count(_ *walker, x result, _ []result) result {
	if x.single() {
		return integer(1)
	}
	return integer(int64(len(x.values)))
}

func value(_ *walker, x result, _ []result) result {
	switch {
	case x.kind == node:
		return x
	case len(x.values) == 1:
		return result{kind: constant, value: x.values[0]}
	}
	return result{}
}

// keys returns the names in an object, or in all the objects among several matches.
func keys(w *walker, x result, _ []result) result {
	if x.kind != nodes && !x.is(document.Object) {
		return result{}
	}
	names := result{kind: sequence}
	w.anyValue(x, func(object result) (stop bool) {
		if !w.meter.Spend(object.value.ScanSteps()) {
			return true
		}
		for name := range object.value.Members() {
			if !w.meter.Spend(len(name)/4) || !w.reserve(len(name)) || !w.keep(&names, document.NewString(name)) {
				return true
			}
		}
		return false
	})
	return names
}

func index(w *walker, x result, args []result) result {
	if i, ok := truncated(args[0]); ok {
		return w.element(x, i)
	}
	return result{}
}

// element returns one of an array's elements or of several values. A negative index counts from the end.
func (w *walker) element(x result, i int64) result {
	n := len(x.values)
	if x.is(document.Array) {
		n = x.value.Len()
	}
	if i < 0 {
		i += int64(n)
	}
	switch {
	case i < 0 || i >= int64(n):
		return result{}
	case x.kind == nodes:
		return result{kind: node, value: x.values[i]}
	case x.kind == sequence:
		return result{kind: constant, value: x.values[i]}
	}
	w.meter.Spend(x.value.LookupSteps())
	x.value, _ = x.value.Index(int(i))
	return x
}

// appendValue returns the elements or values of x, followed by its argument. Several values count as one array.
func appendValue(w *walker, x result, args []result) result {
	const stepsPerElement, maxCopied = 30, 2 << 10 // an array refers to a larger element
	last, all := args[0], result{kind: sequence}
	if last.kind == nothing {
		return result{}
	}
	if !last.single() {
		if w.anyOf(last.values, func(v document.Value) bool {
			copied := min(v.Size(), maxCopied)
			return !w.meter.Spend(stepsPerElement+copied/4) || !w.reserve(keptBytes+copied)
		}) {
			return result{}
		}
		last.value = arrayOf(last.values)
	}
	if x.single() && !x.is(document.Array) {
		w.keep(&all, x.value)
	}
	w.anyElement(x, func(e document.Value) bool { return !w.keep(&all, e) })
	w.keep(&all, last.value)
	return all
}

func concat(w *walker, x result, args []result) result {
	parts, n := make([][]byte, 0, 1+len(args)), 0
	for _, arg := range slices.Concat([]result{x}, args) {
		if !arg.is(document.String) {
			return result{}
		}
		parts, n = append(parts, arg.value.Text()), n+len(arg.value.Text())
		if !w.meter.Spend(visitSteps + len(arg.value.Text())/4) {
			return result{}
		}
	}
	if !w.reserve(n) {
		return result{}
	}
	return result{kind: constant, value: document.NewString(parts...)}
}

// matcher returns the function that tests a whole string, or else any part of it, against a regular expression.
func matcher(whole bool) function {
	return func(w *walker, x result, args []result) result {
		found := false
		if len(args) > 0 && x.is(document.String) && args[0].is(document.String) {
			expr := args[0].value.Text()
			if whole && w.meter.Spend(len(expr)/4) {
				expr = slices.Concat([]byte("^(?:"), expr, []byte(")$"))
			}
			found = w.search(expr, x.value.Text())
		}
		return result{kind: constant, value: document.NewBool(found)}
	}
}

// aggregate reduces numbers to a float. It yields nothing if there are none, or if any value is not a number.
func (w *walker) aggregate(name string, x result) result {
	n, sum, lowest, highest := 0.0, 0.0, math.Inf(1), math.Inf(-1)
	if w.anyElement(x, func(e document.Value) bool {
		f := e.Float()
		n, sum, lowest, highest = n+1, sum+f, min(lowest, f), max(highest, f)
		return !e.IsNumber()
	}) || n == 0 {
		return result{}
	}
	switch name {
	case "sum":
		return float(sum)
	case "min":
		return float(lowest)
	case "max":
		return float(highest)
	case "avg":
		return float(sum / n)
	}
	squares := 0.0
	w.anyElement(x, func(e document.Value) bool {
		d := e.Float() - sum/n
		squares += float64(d * d) // the conversion prevents a fused operation
		return false
	})
	return float(libm.Sqrt(squares / n))
}
