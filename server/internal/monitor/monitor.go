// Package monitor implements MONITOR: it formats the commands run by this node's clients and sends
// them to the monitoring clients.
package monitor

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/slowlog"
)

// maxLineBytes limits the argument bytes shown in one MONITOR line. Redis has no limit, but
// escaping can quadruple their size.
const maxLineBytes = 1 << 20

// A Hub is the set of monitoring clients. It is safe for concurrent use.
type Hub struct {
	Now func() time.Time

	active   atomic.Bool
	mu       sync.Mutex
	monitors map[*conn.Writer]bool // guarded by mu
}

// A Source is the session that ran a command.
type Source struct {
	Addr string
	Out  *conn.Writer
}

// Active reports whether there are any monitors.
func (h *Hub) Active() bool { return h.active.Load() }

// Add starts sending commands to w.
func (h *Hub) Add(w *conn.Writer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.monitors == nil {
		h.monitors = make(map[*conn.Writer]bool)
	}
	h.monitors[w] = true
	h.active.Store(true)
}

// Remove stops sending commands to w.
func (h *Hub) Remove(w *conn.Writer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.monitors, w)
	h.active.Store(len(h.monitors) > 0)
}

// Feed sends a command to the monitors. db is the database selected after the command. As in
// Redis, administrative commands are skipped.
func (h *Hub) Feed(src Source, db int, decl *spec.Command, args [][]byte) {
	if decl != nil && (!Hidden(decl) || decl.Name == "EXEC" || catalog.RunsScript(decl)) {
		h.Send(src, Format(db, src.Addr, args))
	}
}

// Send timestamps a line made by Format and sends it. It must run on src's goroutine.
func (h *Hub) Send(src Source, line []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.Now() // under the lock, so timestamps are monotonic
	line = append(fmt.Appendf(nil, "+%d.%06d ", now.Unix(), now.Nanosecond()/1000), append(line, "\r\n"...)...)
	for w := range h.monitors {
		if w == src.Out {
			w.Replies.Raw(line) // directly after the command's own reply
		} else {
			w.Push(line)
		}
	}
}

// Hidden reports whether a command's flags exclude it from MONITOR.
func Hidden(decl *spec.Command) bool { return decl.Flags&(spec.Admin|spec.SkipMonitor) != 0 }

// Format returns the MONITOR line for a command, without a timestamp and with passwords redacted.
func Format(db int, addr string, args [][]byte) []byte {
	b := fmt.Appendf(nil, "[%d %s]", db, addr)
	args = slowlog.HideSecrets(args)
	left := maxLineBytes
	for i, a := range args {
		if left == 0 {
			return fmt.Appendf(b, " ... (%d more arguments)", len(args)-i)
		}
		n := min(len(a), left)
		b = appendQuoted(append(b, ' '), a[:n])
		if left -= n; n < len(a) {
			b = fmt.Appendf(b, "... (%d more bytes)", len(a)-n)
		}
	}
	return b
}

// appendQuoted quotes text with Redis's escapes, which keep any input on one line.
func appendQuoted(b, text []byte) []byte {
	const hex = "0123456789abcdef"
	b = append(b, '"')
	for _, c := range text {
		switch {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c >= ' ' && c <= '~':
			b = append(b, c)
		case c >= '\a' && c <= '\r' && c != '\v' && c != '\f':
			b = append(b, '\\', "abtn__r"[c-'\a'])
		default:
			b = append(b, '\\', 'x', hex[c>>4], hex[c&15])
		}
	}
	return append(b, '"')
}
