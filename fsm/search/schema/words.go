package schema

import (
	"math"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/resp"
)

// Why an argument is bad, in Redis's words.
const (
	noArgument  = "Expected an argument, but none provided"
	wrongType   = "Could not convert argument to expected type"
	outOfBounds = "Value is outside acceptable bounds"
	unknownWord = "Unknown argument"
)

// Words reads the arguments of a search command. The first error discards the remaining arguments, so that a
// parser's loops end and it can check Err once. The parameter what names an argument in an error.
type Words struct {
	rest [][]byte
	err  error
	// basic refuses the options of feature.SearchOptions, as older binaries do.
	basic     bool
	anyFilter bool // see PeekCreate
}

// NewWords returns a reader of args.
func NewWords(args [][]byte) *Words { return &Words{rest: args} }

// Len returns the number of unread arguments.
func (w *Words) Len() int { return len(w.rest) }

// Err returns the first error.
func (w *Words) Err() error { return w.err }

// Fail records err, unless it is nil or an earlier error exists.
func (w *Words) Fail(err error) {
	if err != nil && w.err == nil {
		w.rest, w.err = nil, err
	}
}

// Failf is like Fail for a formatted error reply.
func (w *Words) Failf(format string, args ...any) { w.Fail(resp.Errorf(format, args...)) }

func (w *Words) bad(what, why string) { w.Failf("Bad arguments for %s: %s", what, why) }

// Accept consumes the next argument if it is the keyword, in any case.
func (w *Words) Accept(keyword string) bool {
	found := len(w.rest) > 0 && len(w.rest[0]) == len(keyword) && strings.EqualFold(string(w.rest[0]), keyword)
	if found {
		w.rest = w.rest[1:]
	}
	return found
}

// Refuse fails if the next argument is one of the given options, which are not implemented.
func (w *Words) Refuse(options ...string) {
	for _, option := range options {
		if w.Accept(option) {
			w.Fail(Unsupported(option))
		}
	}
}

// acceptNew is like Accept, for an option of feature.SearchOptions.
func (w *Words) acceptNew(option string) bool {
	found := w.Accept(option)
	if found && w.basic {
		w.Fail(Unsupported(option))
	}
	return found
}

// Text reads one argument.
func (w *Words) Text(what string) string {
	if len(w.rest) == 0 {
		w.bad(what, noArgument)
		return ""
	}
	s := string(w.rest[0])
	w.rest = w.rest[1:]
	return s
}

// Int reads an integer from lo to hi.
func (w *Words) Int(what string, lo, hi int) int {
	const maxDigits = 20
	text := w.Text(what)
	if len(strings.TrimLeft(text, "+-0")) > maxDigits { // Atoi would copy the long text into its error
		text = ""
	}
	n, err := strconv.Atoi(text)
	switch {
	case err != nil:
		w.bad(what, wrongType)
	case n < lo || n > hi:
		w.bad(what, outOfBounds)
	default:
		return n
	}
	return lo
}

// Float reads a finite number that is not negative.
func (w *Words) Float(what string) float64 {
	f, err := cfloat.ParseDouble([]byte(w.Text(what)))
	if err != nil {
		w.bad(what, wrongType)
	} else if f < 0 || math.IsInf(f, 0) {
		w.bad(what, outOfBounds)
	}
	return math.Abs(f)
}

// Counted reads a count, and returns that many arguments.
func (w *Words) Counted(what string) [][]byte {
	n := w.Int(what, 0, math.MaxInt)
	if n > len(w.rest) {
		w.bad(what, noArgument)
		return nil
	}
	list := w.rest[:n]
	w.rest = w.rest[n:]
	return list
}

// List is like Counted, but returns strings.
func (w *Words) List(what string) (list []string) {
	for _, arg := range w.Counted(what) {
		list = append(list, string(arg))
	}
	return list
}

// choice reads one of names, and returns its index.
func (w *Words) choice(what string, names []string) int {
	for i, name := range names {
		if w.Accept(name) {
			return i
		}
	}
	w.Text(what)
	w.bad(what, unknownWord)
	return 0
}
