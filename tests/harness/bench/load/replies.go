//go:build linux

package load

import (
	"bytes"
	"fmt"
	"strconv"
)

// replies counts the replies to SET, GET and WAIT across arbitrary read boundaries.
type replies struct {
	due  int
	line []byte // incomplete line from the previous read
	skip int    // bytes of the current value still to arrive
}

// consume counts the replies in data. An integer is the reply to WAIT and must be at least
// replicas.
func (r *replies) consume(data []byte, replicas int) error {
	for len(data) > 0 {
		if r.skip > 0 {
			n := min(r.skip, len(data))
			if data, r.skip = data[n:], r.skip-n; r.skip == 0 {
				r.due--
			}
			continue
		}
		line, rest, whole := bytes.Cut(data, []byte("\n"))
		if !whole || len(r.line) > 0 {
			r.line = append(r.line, line...)
			line = r.line
		}
		if !whole {
			break
		}
		if err := r.header(line, replicas); err != nil {
			return err
		}
		data, r.line = rest, r.line[:0]
	}
	return nil
}

// header handles the first line of a reply, up to its \r.
func (r *replies) header(line []byte, replicas int) error {
	if len(line) < 2 || r.due == 0 {
		return fmt.Errorf("unexpected reply: %q", line)
	}
	kind, rest := line[0], line[1:len(line)-1]
	switch kind {
	case '-':
		return ReplyError(rest)
	case '+':
		r.due--
		return nil
	}
	n, err := strconv.Atoi(string(rest))
	switch {
	case err != nil || kind != '$' && kind != ':':
		return fmt.Errorf("unexpected reply: %q", line)
	case kind == ':' && n < replicas:
		return fmt.Errorf("%d replicas have the write, not %d", n, replicas)
	case kind == '$' && n >= 0:
		r.skip = n + len("\r\n")
	default:
		r.due--
	}
	return nil
}
