// Package monitor implements MONITOR: it formats the commands run by this node's clients and sends
// them to the monitoring clients, and to the nodes that have such clients.
package monitor

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/observe/slowlog"
)

// maxLineBytes limits the argument bytes shown in one MONITOR line. Redis has no limit, but
// escaping can quadruple their size.
const maxLineBytes = 1 << 20

// A Hub is the set of monitoring clients. It is safe for concurrent use.
type Hub struct {
	Now func() time.Time

	active   atomic.Bool
	mu       sync.Mutex
	monitors map[*conn.Writer]bool // guarded by mu; true if the monitor also gets other nodes' commands
	relays   []Relay               // guarded by mu
}

// A Relay carries lines to the monitors on another node.
type Relay interface {
	// Push queues a line without blocking. It may retain the line.
	Push(line []byte)
}

// A Source is the session that ran a command.
type Source struct {
	Addr string
	Out  *conn.Writer
}

// Active reports whether there are any monitors or relays.
func (h *Hub) Active() bool { return h.active.Load() }

// Add starts sending this node's commands to w, and also those of other nodes if relayed is set.
func (h *Hub) Add(w *conn.Writer, relayed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.monitors == nil {
		h.monitors = make(map[*conn.Writer]bool)
	}
	h.monitors[w] = relayed
	h.active.Store(true)
}

// Remove stops sending commands to w.
func (h *Hub) Remove(w *conn.Writer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.monitors, w)
	h.active.Store(len(h.monitors)+len(h.relays) > 0)
}

// RemoveIfRelayed is like Remove if w gets the commands of other nodes, and reports whether it does.
func (h *Hub) RemoveIfRelayed(w *conn.Writer) bool {
	h.mu.Lock()
	relayed := h.monitors[w]
	h.mu.Unlock()
	if relayed {
		h.Remove(w)
	}
	return relayed
}

// AddRelay starts sending this node's commands to r.
func (h *Hub) AddRelay(r Relay) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.relays = append(h.relays, r)
	h.active.Store(true)
}

// RemoveRelay stops sending commands to r.
func (h *Hub) RemoveRelay(r Relay) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.relays = slices.DeleteFunc(h.relays, func(other Relay) bool { return other == r })
	h.active.Store(len(h.monitors)+len(h.relays) > 0)
}

// WantsRelayed reports whether any monitor wants the commands of other nodes.
func (h *Hub) WantsRelayed() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, relayed := range h.monitors {
		if relayed {
			return true
		}
	}
	return false
}

// Relayed sends lines from another node's Relay to the monitors that want them.
func (h *Hub) Relayed(lines [][]byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for w, relayed := range h.monitors {
		if !relayed {
			continue
		}
		for _, line := range lines {
			w.Push(line)
		}
	}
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
	for _, r := range h.relays {
		r.Push(line)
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
