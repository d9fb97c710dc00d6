// Package amplify turns an ordinary call into calls of any size that keep its form. It repeats separators, tokens and
// arguments, nests brackets, and raises counts. It knows no command and no grammar, so many of its calls are invalid.
package amplify

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// A Kind is a way to make a call larger.
type Kind string

// The kinds of amplification.
const (
	None      Kind = "none"
	Text      Kind = "text"      // part of one argument is repeated
	Nesting   Kind = "nesting"   // part of one argument is enclosed in many brackets
	Arguments Kind = "arguments" // a run of arguments is repeated
	Count     Kind = "count"     // a number is raised
)

// A Call is a command whose size is a parameter.
type Call struct {
	Kind Kind

	args []string
	at   int // the argument that changes, or the first one that is repeated
	// The argument becomes before, n times unit, inner, n times closer, and after. For Count, the number follows before.
	before, unit, inner, closer, after string
	// numberAt is where each repetition gets its own number, or -1. It is an offset in unit, or an index in the run.
	numberAt int
	run      int // the number of repeated arguments
	counter  int // the argument that counts them, or 0
	step     int // what each repetition adds to that count
}

// Plain returns a Call that is args at any size.
func Plain(args []string) Call { return Call{Kind: None, args: args} }

// Draw returns one of the calls of All. Each kind that applies to args is equally likely.
func Draw(r *rand.Rand, args []string, names int) Call {
	all, kinds := All(args, names), []Kind{Text, Nesting, Arguments, Count}
	for _, i := range r.Perm(len(kinds)) {
		if calls := OfKind(all, kinds[i]); len(calls) > 0 {
			return calls[r.IntN(len(calls))]
		}
	}
	return Plain(args)
}

// OfKind returns the calls that have the given kind.
func OfKind(calls []Call, kind Kind) []Call {
	return slices.DeleteFunc(slices.Clone(calls), func(c Call) bool { return c.Kind != kind })
}

// Args returns the call with about size more bytes on the wire. A count is raised to countPerByte times size.
func (c Call) Args(size int) []string {
	args, n := slices.Clone(c.args), c.times(size)
	switch c.Kind {
	case Count:
		args[c.at] = c.before + strconv.Itoa(n) + c.after
	case Text, Nesting:
		args[c.at] = c.before + c.repeatUnit(n) + c.inner + strings.Repeat(c.closer, n) + c.after
	case Arguments:
		if c.counter != 0 {
			count, _ := strconv.Atoi(args[c.counter])
			args[c.counter] = strconv.Itoa(count + n*c.step)
		}
		more := slices.Repeat(args[c.at:c.at+c.run], n)
		for i := 0; i < n && c.numberAt >= 0; i++ {
			more[i*c.run+c.numberAt] += strconv.Itoa(i)
		}
		args = slices.Insert(args, c.at+c.run, more...)
	}
	return args
}

// Lua returns the arguments for redis.call as Lua source. The script builds long text itself, so the source stays short.
// Repetitions of text are not numbered, and arguments are repeated at most as often as Lua's stack allows.
func (c Call) Lua(size int) string {
	const maxArgumentBytes = 40_000
	switch c.Kind {
	case Arguments:
		return "unpack({" + strings.Join(quoteAll(c.Args(min(size, maxArgumentBytes))), ",") + "})"
	case Text, Nesting:
		words, n := quoteAll(c.args), c.times(size)
		words[c.at] = fmt.Sprintf("%s..string.rep(%s,%d)..%s..string.rep(%s,%d)..%s",
			quote(c.before), quote(c.unit), n, quote(c.inner), quote(c.closer), n, quote(c.after))
		return strings.Join(words, ",")
	}
	return strings.Join(quoteAll(c.Args(size)), ",")
}

// String shows the call, with what is amplified between « and ». # stands for the number of a repetition.
func (c Call) String() string {
	words := slices.Clone(c.args)
	for i := range words {
		words[i] = abridge(words[i])
	}
	switch unit := c.unit; c.Kind {
	case Count:
		words[c.at] = abridge(c.before) + "«N»" + abridge(c.after)
	case Text:
		if c.numberAt >= 0 {
			unit = unit[:c.numberAt] + "#" + unit[c.numberAt:]
		}
		words[c.at] = abridge(c.before) + "«" + abridge(unit) + "»" + abridge(c.after)
	case Nesting:
		words[c.at] = abridge(c.before) + "«" + abridge(unit) + "»" + abridge(c.inner) + "«" + abridge(c.closer) + "»" + abridge(c.after)
	case Arguments:
		if c.numberAt >= 0 {
			words[c.at+c.numberAt] += "#"
		}
		if c.counter != 0 {
			words[c.counter] = "N"
		}
		words[c.at] = "«" + words[c.at]
		words[c.at+c.run-1] += "»"
	}
	return strings.Join(words, " ")
}

// countPerByte is what a Count call's number grows by for each byte of size. It is so large that even a number of bits
// amounts to several times the size.
const countPerByte = 64

// times returns the number of repetitions, or the count, for a size.
func (c Call) times(size int) int {
	const framing, digits = 6, 5
	if c.Kind == Count {
		return size * countPerByte
	}
	each := len(c.unit) + len(c.closer)
	for _, arg := range c.args[c.at : c.at+c.run] {
		each += len(arg) + framing
	}
	if c.numberAt >= 0 {
		each += digits
	}
	return size / max(each, 1)
}

func (c Call) repeatUnit(n int) string {
	if c.numberAt < 0 {
		return strings.Repeat(c.unit, n)
	}
	var text []byte
	for i := range n {
		text = append(strconv.AppendInt(append(text, c.unit[:c.numberAt]...), int64(i), 10), c.unit[c.numberAt:]...)
	}
	return string(text)
}

func abridge(s string) string {
	const kept = 30
	if len(s) > 2*kept {
		s = s[:kept] + "…" + s[len(s)-kept:]
	}
	s = strconv.Quote(s)
	return strings.ReplaceAll(s[1:len(s)-1], `\"`, `"`)
}

func quoteAll(args []string) []string {
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = quote(arg)
	}
	return words
}

// quote returns s as a Lua string literal.
func quote(s string) string {
	text := []byte{'\''}
	for _, b := range []byte(s) {
		if b < ' ' || b > '~' || b == '\'' || b == '\\' {
			text = fmt.Appendf(text, `\%03d`, b)
		} else {
			text = append(text, b)
		}
	}
	return string(append(text, '\''))
}
