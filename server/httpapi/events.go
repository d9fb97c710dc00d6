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

// A reader must take each part of a stream within stallTime, and its end within endTime.
const (
	stallTime = time.Minute
	endTime   = time.Second
	eventPart = 32 << 10
)

// events writes a feed as NDJSON or as server-sent events. It is an export.Sink.
type events struct {
	out *bufio.Writer // keeps its first error, so only an event's last write is checked
	to  *pacedWriter
	sse bool
}

func beginEvents(w http.ResponseWriter, sse bool) *events {
	kind := ndjson
	if sse {
		kind = eventStream
	}
	h := w.Header()
	h.Set("Content-Type", kind)
	h.Set("Cache-Control", "no-store")
	h.Set("Connection", "close") // its deadlines are no longer the server's
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Accel-Buffering", "no") // else nginx holds events back
	to := &pacedWriter{w: w, control: http.NewResponseController(w)}
	_ = to.control.SetReadDeadline(time.Time{}) // our connections all support it
	return &events{out: bufio.NewWriterSize(to, eventPart), to: to, sse: sse}
}

// begin writes what comes before an event's JSON.
func (e *events) begin(name string, at export.Cursor) {
	if e.sse {
		fmt.Fprintf(e.out, "id: %s\nevent: %s\ndata: ", at, name)
	}
	fmt.Fprintf(e.out, `{"event":"%s","cursor":"%s","index":%d`, name, at, at.Index())
}

// finish ends an event after its last line.
func (e *events) finish(last string) error {
	if e.sse {
		last += "\n"
	}
	_, err := e.out.WriteString(last)
	return err
}

func (e *events) Change(c *export.Change) error {
	e.begin("change", c.Cursor)
	fmt.Fprintf(e.out, `,"time":%d,"db":%d,"type":"%s","cause":"%s","more":%t`, c.Time, c.DB, c.Type, c.Cause, c.More)
	e.words("keys", "key_encoding", c.Keys)
	if c.Command != nil {
		e.words("command", "encoding", c.Command)
	}
	return e.finish("}\n")
}

// words writes a list: as text if all of it is UTF-8, otherwise all of it as base64.
func (e *events) words(name, encoding string, list [][]byte) {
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
			eachText(word, write)
		case len(word) > longValue:
			eachBase64(word, write)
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

func (e *events) Progress(at export.Cursor, idle bool) error {
	if idle && e.sse {
		return e.finish(": up to date\n")
	}
	e.begin("progress", at)
	return e.finish("}\n")
}

func (e *events) Flush() error {
	if err := e.out.Flush(); err != nil {
		return err
	}
	e.to.extend()
	return e.to.control.Flush()
}

func (e *events) Cut() { e.to.cut() }

// end writes the last event, if the reader still takes it.
func (e *events) end(why endJSON) {
	if e.sse {
		e.out.WriteString("event: end\ndata: ")
	}
	if e.finish(string(line(why))) == nil {
		_ = e.Flush() // an error means that the reader is gone
	}
}

// pacedWriter gives each part of an answer its own time limit, in place of the server's for the
// whole.
type pacedWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController

	mu     sync.Mutex
	ending bool // guarded by mu: the deadline stays
}

func (p *pacedWriter) Write(b []byte) (int, error) {
	p.extend()
	return p.w.Write(b)
}

func (p *pacedWriter) extend() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ending {
		_ = p.control.SetWriteDeadline(time.Now().Add(stallTime))
	}
}

func (p *pacedWriter) cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ending = true
	_ = p.control.SetWriteDeadline(time.Now().Add(endTime))
}
