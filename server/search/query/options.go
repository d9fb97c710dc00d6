package query

import (
	"strconv"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

// MaxDialect is the highest dialect.
const MaxDialect = 4

// ParseOption reads a DIALECT or PARAMS argument, and reports whether there was one.
func (o *Options) ParseOption(w *schema.Words) bool {
	switch {
	case w.Accept("DIALECT"):
		if o.HasDialect = true; w.Len() == 0 {
			w.Failf("Need an argument for DIALECT")
		}
		if o.Dialect, _ = strconv.Atoi(w.Text("DIALECT")); o.Dialect < 1 || o.Dialect > MaxDialect {
			w.Failf("DIALECT requires a non negative integer >=1 and <= %d", MaxDialect)
		}
	case w.Accept("PARAMS"):
		o.ParseParams(w)
	default:
		return false
	}
	return true
}

// ParseParams reads the list that follows PARAMS.
func (o *Options) ParseParams(w *schema.Words) {
	words := w.List("PARAMS")
	if o.Params != nil {
		w.Failf("Multiple PARAMS are not allowed. Parameters can be defined only once")
	}
	if len(words) == 0 || len(words)%2 != 0 {
		w.Failf("Parameters must be specified in PARAM VALUE pairs")
	}
	o.Params = make(map[string]string)
	for ; len(words) >= 2; words = words[2:] {
		if _, ok := o.Params[words[0]]; ok {
			w.Failf("Duplicate parameter `%.128s`", words[0])
		}
		o.Params[words[0]] = words[1]
	}
}
