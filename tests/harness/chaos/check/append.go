package check

import "fmt"

// appendModel models an append-only string under APPEND, GET and EXISTS.
func appendModel() model {
	return model{
		kinds: []Kind{Append, Get, Exists},
		init:  "",
		step: func(state any, e *event) (any, bool) {
			next, ok := appendStep(state.(string), e)
			return next, ok
		},
		show: func(state any) string { return fmt.Sprintf("%q", state) },
	}
}

// appendStep treats a missing key as the empty string, because tokens are never empty. The string
// only grows, so it must share a prefix with the longest value ever read. Checking that at every
// step, rather than only at that read, prunes most of the search.
func appendStep(s string, e *event) (string, bool) {
	switch e.op.Kind {
	case Append:
		next := s + e.arg
		common := min(len(next), len(e.longest))
		if next[:common] != e.longest[:common] {
			return next, false
		}
		return next, e.pending || e.op.Result.Int == int64(len(next))
	case Get:
		return s, e.op.Result.Nil == (s == "") && e.op.Result.Text == s
	case Exists:
		return s, (s != "") == (e.op.Result.Int == 1)
	}
	return s, false
}
