package script

import (
	"strings"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/resp"
)

// maxDepth caps the nesting of a script's result. A map or set counts as three levels, as on
// Redis's Lua stack.
const maxDepth = 7995

const (
	// elementOverhead is the accounted overhead of a reply element.
	elementOverhead = 8

	errTooDeep resp.Error = "ERR reached lua stack limit"
)

// oneLine replaces line breaks with spaces.
var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

// untilNUL truncates s at its first NUL byte, as Redis does.
func untilNUL(s string) string {
	s, _, _ = strings.Cut(s, "\x00")
	return s
}

// resultWriter converts a script's result to a reply. It runs even if the reply is discarded,
// because every replica must hit the same limits.
type resultWriter struct {
	r    *Runner
	w    *resp.Writer
	size int
	// reserved counts the elements of all tables seen so far, written or not.
	reserved int
}

func (r *Runner) write(w *resp.Writer, v lua.Value) error {
	out := resultWriter{r: r, w: w}
	return out.value(v, 0)
}

// charge accounts for n bytes of reply.
func (o *resultWriter) charge(n int) error {
	if err := o.grow(n); err != nil {
		return err
	}
	return o.r.state.Meter.Step(1 + n/16)
}

// grow adds n bytes to the reply size and checks the limit, without charging steps.
func (o *resultWriter) grow(n int) error {
	if o.size += n + elementOverhead; o.size > o.r.limits.Reply {
		return o.r.replyLimitError()
	}
	if !o.r.limits.Meter.ReserveReply(n+elementOverhead) || o.w.Refused() {
		return lua.ErrHeap
	}
	return nil
}

// reserve accounts for a table's n elements before any is written. Otherwise a large
// self-referencing table would be counted thousands of times before anything was charged.
func (o *resultWriter) reserve(n int) error {
	if o.reserved += n; o.reserved > o.r.limits.Reply/elementOverhead {
		return o.r.replyLimitError()
	}
	return nil
}

func (o *resultWriter) value(v lua.Value, depth int) error {
	if depth >= maxDepth {
		o.w.Error(errTooDeep)
		return o.grow(len(errTooDeep))
	}
	text, isText := v.Text()
	if err := o.charge(len(text)); err != nil {
		return err
	}
	if isText {
		o.w.BulkString(text)
		return nil
	}
	if n, is := v.Number(); is {
		o.w.Int(toInt64(n))
		return nil
	}
	switch v.Kind() {
	case lua.TableKind:
		return o.table(v.Table(), depth)
	case lua.Boolean:
		if o.r.reply.Proto() == 3 {
			o.w.Bool(v.Truth())
		} else if v.Truth() {
			o.w.Int(1)
		} else {
			o.w.Null()
		}
	default:
		o.w.Null()
	}
	return nil
}

// table writes t as an array, unless a field such as "err", "ok" or "map" selects another reply
// type.
func (o *resultWriter) table(t *lua.Table, depth int) error {
	if text, ok := t.GetString("err").ToString(); ok && t.GetString("err").Kind() == lua.String {
		if o.w.Error(resp.Error(untilNUL(text))); depth == 0 {
			o.r.Failure = untilNUL(text)
		}
		return o.charge(len(text))
	}
	if text, ok := t.GetString("ok").Text(); ok {
		o.w.Simple(oneLine.Replace(untilNUL(text)))
		return o.charge(len(text))
	}
	if f, ok := t.GetString("double").Number(); ok {
		o.w.Double(f)
		return nil
	}
	if text, ok := t.GetString("big_number").Text(); ok {
		o.w.BigNumber(oneLine.Replace(text))
		return o.charge(len(text))
	}
	if v := t.GetString("verbatim_string").Table(); v != nil {
		format, isFormat := v.GetString("format").Text()
		text, isText := v.GetString("string").Text()
		if isFormat && isText {
			o.w.Verbatim((format + "   ")[:3], text)
			return o.charge(len(text))
		}
	}
	if m := t.GetString("map").Table(); m != nil {
		return o.members(m, depth, true)
	}
	if s := t.GetString("set").Table(); s != nil {
		return o.members(s, depth, false)
	}
	return o.array(t, depth)
}

// array writes the elements up to the first nil.
func (o *resultWriter) array(t *lua.Table, depth int) error {
	n := 0
	for !t.GetInt(n + 1).IsNil() {
		n++
	}
	if err := o.reserve(n); err != nil {
		return err
	}
	o.w.Array(n)
	for i := range n {
		if err := o.value(t.GetInt(i+1), depth+1); err != nil {
			return err
		}
	}
	return nil
}

// countKeys counts the keys of a table.
func countKeys(t *lua.Table) int {
	n := 0
	for key, _, _ := t.Next(lua.Value{}); !key.IsNil(); key, _, _ = t.Next(key) {
		n++
	}
	return n
}

// members writes the keys of a table as a set, or with their values as a map.
func (o *resultWriter) members(t *lua.Table, depth int, values bool) error {
	n := countKeys(t)
	if err := o.reserve(n); err != nil {
		return err
	}
	if values {
		o.w.Map(n)
	} else {
		o.w.Set(n)
	}
	for key, value, _ := t.Next(lua.Value{}); !key.IsNil(); key, value, _ = t.Next(key) {
		if err := o.value(key, depth+3); err != nil {
			return err
		}
		if values {
			if err := o.value(value, depth+3); err != nil {
				return err
			}
		}
	}
	return nil
}
