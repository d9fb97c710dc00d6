//go:build linux

package load

import (
	"bytes"
	"fmt"
	"strconv"
)

// replies counts the replies to SET, GET and WAIT, wherever reads cut them.
type replies struct {
	due  int
	line []byte // the beginning of a line whose end has not come yet
	skip int    // bytes of a value that have not come yet
}

// take counts what has arrived. A number is the reply to WAIT, and must be at least replicas.
func (r *replies) take(data []byte, replicas int) error {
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
		if err := r.begins(line, replicas); err != nil {
			return err
		}
		data, r.line = rest, r.line[:0]
	}
	return nil
}

// begins takes the first line of a reply, up to its \r.
func (r *replies) begins(line []byte, replicas int) error {
	if len(line) < 2 || r.due == 0 {
		return fmt.Errorf("a reply that load does not expect: %q", line)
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
		return fmt.Errorf("a reply that load does not expect: %q", line)
	case kind == ':' && n < replicas:
		return fmt.Errorf("%d replicas have the write, not %d", n, replicas)
	case kind == '$' && n >= 0:
		r.skip = n + len("\r\n")
	default:
		r.due--
	}
	return nil
}
