package httpapi

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/raftkv/raftkv/server/export"
)

const (
	// endTimeout is how long a reader has to accept the final event.
	endTimeout     = time.Second
	eventChunkSize = 32 << 10
)

// eventWriter is an export.Sink that writes NDJSON or server-sent events.
type eventWriter struct {
	out *bufio.Writer // errors are sticky, so only an event's last write is checked
	to  *deadlineWriter
	sse bool
}

// beginEvents starts a response whose reader must accept each chunk within timeout.
func beginEvents(w http.ResponseWriter, sse bool, timeout time.Duration) *eventWriter {
	kind := ndjson
	if sse {
		kind = eventStream
	}
	h := w.Header()
	h.Set("Content-Type", kind)
	h.Set("Cache-Control", "no-store")
	h.Set("Connection", "close") // the handler takes over the connection's deadlines
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Accel-Buffering", "no") // disable nginx buffering
	to := &deadlineWriter{w: w, control: http.NewResponseController(w), timeout: timeout}
	_ = to.control.SetReadDeadline(time.Time{}) // supported by all our connections
	return &eventWriter{out: bufio.NewWriterSize(to, eventChunkSize), to: to, sse: sse}
}

// begin writes the fields common to all events.
func (e *eventWriter) begin(name string, at export.Cursor) {
	if e.sse {
		fmt.Fprintf(e.out, "id: %s\nevent: %s\ndata: ", at, name)
	}
	fmt.Fprintf(e.out, `{"event":"%s","cursor":"%s","index":%d`, name, at, at.Index())
}

// finish writes the remaining text of an event and, for server-sent events, the blank line that
// ends it.
func (e *eventWriter) finish(last string) error {
	if e.sse {
		last += "\n"
	}
	_, err := e.out.WriteString(last)
	return err
}

func (e *eventWriter) Change(c *export.Change) error {
	e.begin("change", c.Cursor)
	fmt.Fprintf(e.out, `,"time":%d,"db":%d,"type":"%s","cause":"%s","more":%t`, c.Time, c.DB, c.Type, c.Cause, c.More)
	e.writeList("keys", "key_encoding", c.Keys)
	if c.Command != nil {
		e.writeList("command", "encoding", c.Command)
	}
	return e.finish("}\n")
}

// Handover writes the move's ID as a string, because JavaScript would round it.
func (e *eventWriter) Handover(at export.Cursor, h export.Handover) error {
	e.begin(h.Cause.String(), at)
	fmt.Fprintf(e.out, `,"move":"%d","slots":[%d,%d],"group":%q`, h.Move, h.First, h.Last, h.Group)
	return e.finish("}\n")
}

// writeList writes a JSON array of strings. If any element is not UTF-8, all are base64-encoded.
func (e *eventWriter) writeList(name, encoding string, list [][]byte) {
	binary := slices.ContainsFunc(list, func(word []byte) bool { return !utf8.Valid(word) })
	write := func(part []byte) bool {
		_, err := e.out.Write(part)
		return err == nil
	}
	e.out.WriteString(`,"` + name + `":[`)
	for i, word := range list {
		if i > 0 {
			e.out.WriteByte(',')
		}
		e.out.WriteByte('"')
		switch {
		case !binary:
			eachTextChunk(word, write)
		case len(word) > longValue:
			eachBase64Chunk(word, write)
		default:
			write(base64.StdEncoding.AppendEncode(e.out.AvailableBuffer(), word))
		}
		e.out.WriteByte('"')
	}
	e.out.WriteByte(']')
	if binary {
		e.out.WriteString(`,"` + encoding + `":"base64"`)
	}
}

func (e *eventWriter) Progress(at export.Cursor, idle bool) error {
	if idle && e.sse {
		return e.finish(": up to date\n")
	}
	e.begin("progress", at)
	return e.finish("}\n")
}

func (e *eventWriter) Flush() error {
	if err := e.out.Flush(); err != nil {
		return err
	}
	e.to.extend()
	return e.to.control.Flush()
}

func (e *eventWriter) Interrupt() { e.to.interrupt() }

// end writes the final event, best effort.
func (e *eventWriter) end(why endJSON) {
	if e.sse {
		e.out.WriteString("event: end\ndata: ")
	}
	if e.finish(string(jsonLine(why))) == nil {
		_ = e.Flush() // the reader may be gone
	}
}

// deadlineWriter applies a deadline to each write instead of the whole response.
type deadlineWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
	timeout time.Duration

	mu     sync.Mutex
	ending bool // guarded by mu; the deadline is no longer extended
}

func (p *deadlineWriter) Write(b []byte) (int, error) {
	p.extend()
	return p.w.Write(b)
}

func (p *deadlineWriter) extend() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ending {
		_ = p.control.SetWriteDeadline(time.Now().Add(p.timeout))
	}
}

func (p *deadlineWriter) interrupt() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ending = true
	_ = p.control.SetWriteDeadline(time.Now().Add(endTimeout))
}
