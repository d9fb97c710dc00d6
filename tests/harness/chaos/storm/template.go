//go:build linux

package storm

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/tests/support/respclient"
)

// A template is an encoded request with placeholders for its keys. All clients share it, so that the harness needs little
// time and memory even for hundreds of large requests.
type template struct {
	head, body, separator, tail string
	repeats                     int  // of body, each time for the next key
	replies                     int  // the number of RESP replies that the request gets
	spreads                     bool // each placeholder in body takes another key
}

// templates returns the requests that a client sends in turn for the same keys.
func (p *phase) templates() (all []template) {
	if p.fills {
		return []template{p.encode(p.data.creation(), p.depth)}
	}
	if p.form == script {
		return []template{p.encode([][]string{p.scriptCall()}, 1)}
	}
	var calls [][]string
	for _, c := range p.calls {
		calls = append(calls, c.Args(p.size))
	}
	if p.form != socket {
		return []template{p.encode(calls, p.depth)}
	}
	for call := range slices.Chunk(calls, 1) {
		all = append(all, p.encode(call, 1))
	}
	return all
}

// scriptCall returns an EVAL that runs the calls on each of its keys, and returns all replies.
func (p *phase) scriptCall() []string {
	source := "local r = {} for _, key in ipairs(KEYS) do "
	for _, c := range p.calls {
		source += "r[#r+1] = redis.pcall(" + c.Lua(p.size) + ") "
	}
	source = strings.NewReplacer("'"+keyPlaceholder+"'", "key", keyPlaceholder, "'..key..'").Replace(source) + "end return r"
	call := []string{"EVAL" + when(p.route == toReplica, "_RO"), source, strconv.Itoa(p.depth)}
	return append(call, slices.Repeat([]string{keyPlaceholder}, p.depth)...)
}

func (p *phase) encode(calls [][]string, repeats int) template {
	t := template{repeats: repeats, replies: repeats * len(calls), spreads: !p.fills}
	if p.route == toHTTP {
		list, _ := json.Marshal(calls) // strings cannot fail
		t.body, t.separator = string(list[1:len(list)-1]), ","
		path := map[form]string{pipeline: "pipeline", multi: "multi-exec"}[p.form]
		t.head, t.tail = when(path != "", "["), when(path != "", "]")
		length := len(t.head) + repeats*(len(t.body)+1) - 1 + len(t.tail)
		login := when(p.password != "", "Authorization: Basic "+base64.StdEncoding.EncodeToString([]byte("default:"+p.password))+"\r\n")
		t.head = fmt.Sprintf("POST /%s HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: %d\r\n\r\n%s", path, login, length, t.head)
		return t
	}
	var body strings.Builder
	for _, call := range calls {
		body.WriteString(respclient.Encode(call...))
	}
	if t.body = body.String(); p.form == multi {
		t.head, t.tail, t.replies = respclient.Encode("MULTI"), respclient.Encode("EXEC"), t.replies+2
	}
	return t
}

// write sends the request. key returns the request's i-th key.
func (t *template) write(w *bufio.Writer, key func(i int) string) error {
	w.WriteString(t.head) // w keeps the first error
	for i := range t.repeats {
		w.WriteString(when(i > 0, t.separator))
		for rest, next := t.body, i; ; {
			text, after, found := strings.Cut(rest, keyPlaceholder)
			if _, err := w.WriteString(text); err != nil {
				return err
			}
			if rest = after; !found {
				break
			}
			if w.WriteString(key(next)); t.spreads {
				next++
			}
		}
	}
	w.WriteString(t.tail)
	return w.Flush()
}
