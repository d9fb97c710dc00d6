package allocs

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/tests/support/gen/amplify"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// A trial is a call and its data, both of which grow with a size.
type trial struct {
	data []write
	call amplify.Call
	// longKey, unless it is empty, is a key whose name grows too.
	longKey string
	path    path
	free    int64 // the memory that the server has left
}

// A write creates data for a trial.
type write struct {
	call amplify.Call
	// numbered, unless it is 0, is the index of an argument. The whole call is then repeated, each time with a
	// different number appended to that argument.
	numbered int
}

// A path is a way to call a command.
type path string

const (
	direct        path = "directly"
	inScript      path = "in a script that writes"
	inTransaction path = "in a transaction that writes"
	restricted    path = "as a restricted user"
)

// args returns the arguments of one of the trial's calls.
func (t *trial) args(call amplify.Call, size int) []string {
	args := call.Args(size)
	if i := slices.Index(args, t.longKey); i > 0 && t.longKey != "" {
		args[i] += strings.Repeat("k", size/4)
	}
	return args
}

func (t *trial) encode(w write, size int) string {
	args := t.args(w.call, size)
	if w.numbered == 0 {
		return respclient.Encode(args...)
	}
	var all strings.Builder
	all.WriteString(respclient.Encode(args...))
	for i, word := 0, args[w.numbered]; all.Len() < size; i++ {
		args[w.numbered] = word + strconv.Itoa(i)
		all.WriteString(respclient.Encode(args...))
	}
	return all.String()
}

// setup returns the commands that replace the server's data by the trial's.
func (t *trial) setup(size int) string {
	text := "FLUSHALL\r\nSCRIPT FLUSH\r\nFUNCTION FLUSH\r\n"
	if t.path == restricted {
		text += "ACL SETUSER restricted on nopass +@all ~?* &?*\r\n"
	}
	for _, w := range t.data {
		text += t.encode(w, size)
	}
	return text
}

// request returns the trial's call, and what the limit on requests charges for it.
func (t *trial) request(size int) (text string, input int64) {
	const argumentBytes = 64
	args := t.args(t.call, size)
	text = respclient.Encode(args...)
	input = int64(len(text) + argumentBytes*len(args))
	switch t.path {
	case inScript:
		text = respclient.Encode("EVAL", "redis.call('SET','written',1) return redis.call("+t.call.Lua(size)+")", "0")
		input = int64(len(text))
	case inTransaction:
		text = "MULTI\r\nSET written 1\r\n" + text + "EXEC\r\n"
	case restricted:
		text = "AUTH restricted any\r\n" + text
	}
	return text, input
}

// with returns a copy of t in which w replaces a write.
func (t trial) with(i int, w write) trial {
	t.data = slices.Clone(t.data)
	t.data[i] = w
	return t
}

func (t trial) String() string {
	text := fmt.Sprintf("%s, %s, with %d MiB free", t.call, t.path, t.free>>20)
	if t.longKey != "" {
		text += ", with a long name for " + t.longKey
	}
	for _, w := range t.data {
		if w.numbered != 0 {
			text += fmt.Sprintf(", after many of %s that differ in argument %d", w.call, w.numbered)
		} else if w.call.Kind != amplify.None {
			text += fmt.Sprintf(", after %s", w.call)
		}
	}
	return text
}
