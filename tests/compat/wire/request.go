package wire

import (
	"bufio"
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp"
)

// step is a few commands that a client always sends together.
type step []request

// request is a command and the reply that it must get.
type request struct {
	args []argument
	want reply
}

// argument is text followed by body, which is shared and never copied.
type argument struct {
	text string
	body []byte
}

type reply = resp.Value

var (
	okReply     = reply{Kind: resp.KindSimple, Str: []byte("OK")}
	queuedReply = reply{Kind: resp.KindSimple, Str: []byte("QUEUED")}
	anyCount    = integer(-1) // matches every integer, since subscribers may have been disconnected
)

func integer(n int) reply        { return reply{Kind: resp.KindInt, Int: int64(n)} }
func bulk(b []byte) reply        { return reply{Kind: resp.KindBulk, Str: b} }
func array(elems ...reply) reply { return reply{Kind: resp.KindArray, Elems: elems} }

func command(want reply, words ...string) request {
	r := request{want: want, args: make([]argument, len(words), len(words)+1)}
	for i, word := range words {
		r.args[i].text = word
	}
	return r
}

// with appends an argument.
func (r request) with(text string, body []byte) request {
	r.args = append(r.args, argument{text, body})
	return r
}

// encode writes the command to w, and returns w's first error.
func (r request) encode(w *bufio.Writer) (err error) {
	w.WriteString("*" + strconv.Itoa(len(r.args)) + "\r\n")
	for _, arg := range r.args {
		w.WriteString("$" + strconv.Itoa(len(arg.text)+len(arg.body)) + "\r\n")
		w.WriteString(arg.text)
		w.Write(arg.body)
		_, err = w.WriteString("\r\n")
	}
	return err
}

// size returns the bytes of the arguments.
func (r request) size() (n int) {
	for _, arg := range r.args {
		n += len(arg.text) + len(arg.body)
	}
	return n
}

// check returns a failure unless got is the expected reply.
func (r request) check(got reply) error {
	if matches(got, r.want) {
		return nil
	}
	kind := wrongReply
	if got.Err() != nil {
		kind = refusal
	}
	return failf(kind, "%v: got %s, want %s", r, describe(got), describe(r.want))
}

func (r request) String() string {
	words := make([]string, len(r.args))
	for i, arg := range r.args {
		words[i] = fmt.Sprintf("%.30s", arg.text)
		if len(arg.body) > 0 {
			words[i] += fmt.Sprintf("<%d bytes>", len(arg.body))
		}
	}
	return strings.Join(words, " ")
}

func matches(got, want reply) bool {
	return got.Kind == want.Kind && (got.Int == want.Int || want.Int == anyCount.Int) &&
		bytes.Equal(got.Str, want.Str) && slices.EqualFunc(got.Elems, want.Elems, matches)
}

// describe abbreviates a reply.
func describe(v reply) string {
	switch {
	case v.IsNull():
		return "null"
	case v.Kind == resp.KindInt && v.Int == anyCount.Int:
		return "a count"
	case v.Kind == resp.KindInt:
		return fmt.Sprint(v.Int)
	case v.Kind == resp.KindBulk && len(v.Str) > 24:
		return fmt.Sprintf("%.8q... (%d bytes)", v.Str, len(v.Str))
	case len(v.Elems) > 0:
		elems := make([]string, len(v.Elems))
		for i, e := range v.Elems {
			elems[i] = describe(e)
		}
		return fmt.Sprint(elems)
	}
	return fmt.Sprintf("%q", v.Str)
}
