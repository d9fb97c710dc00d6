package fsm

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/script"
)

// libraries writes the effects of a command that may have changed the libraries of functions.
// FUNCTION RESTORE is not passed on, because Redis 7.0 refuses the payloads of later versions.
func (c *changes) libraries(db int, before, after script.Libraries) {
	if c.log == nil {
		return
	}
	function := func(words ...[]byte) {
		c.log.Add(&backlog.Subject{DB: db}, append([][]byte{[]byte("FUNCTION")}, words...))
	}
	gone, come := missing(before, after), missing(after, before)
	switch {
	case len(gone) > 1 && len(after.List()) == 0:
		function([]byte("FLUSH"))
	case len(gone) == 1 && len(come) == 1 && gone[0].Name == come[0].Name:
	default: // first all that goes: a function may move to another library
		for _, l := range gone {
			function([]byte("DELETE"), []byte(l.Name))
		}
	}
	for _, l := range come {
		function([]byte("LOAD"), []byte("REPLACE"), l.Code)
	}
}

// missing returns the libraries that others do not have with the same code.
func missing(these, others script.Libraries) (list []*script.Library) {
	rest := others.List()
	for _, l := range these.List() {
		for len(rest) > 0 && rest[0].Name < l.Name {
			rest = rest[1:]
		}
		if len(rest) == 0 || !bytes.Equal(rest[0].Code, l.Code) {
			list = append(list, l)
		}
	}
	return list
}
