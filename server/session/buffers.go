package session

import (
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/server/conn"
)

// Estimates of the bytes that a session needs besides the keys and arguments themselves.
const (
	commandOverhead  = 320 // a frame, a batch item and a proposed command
	argumentOverhead = 24
	watchOverhead    = 48
)

// Buffers is the memory that a client uses on the server, in bytes.
type Buffers struct {
	Query     int // used part of the input buffer
	QueryFree int // free part of the input buffer
	TLS       int // crypto/tls's input buffer
	Commands  int // the pipeline in progress, beyond the input buffer
	Multi     int // commands queued in a transaction, and watched keys
	State     int // subscriptions, tracking prefixes, names and fieldsets
	Output    int // capacity of the buffers for replies and push messages
	Replies   int // the part of Output with replies not yet accepted by the client
	Messages  int // the same for push messages
}

// Total returns the sum of all buffers.
func (b Buffers) Total() int {
	return b.Query + b.QueryFree + b.TLS + b.Commands + b.Multi + b.State + b.Output
}

// Buffers returns the sizes of the client's buffers. It is safe for concurrent use.
func (s *Session) Buffers() (b Buffers) {
	if s.in != nil {
		b.Query, b.QueryFree = s.in.BufferSize()
		b.TLS = s.in.TLSMemory()
	}
	b.Commands = s.pipelineMemory.Bytes() + s.batch.Held.Bytes() + s.batch.Relayed.Bytes()
	b.Multi = s.queueMemory.Bytes() + s.watches.memory.Bytes()
	b.State = s.stateMemory.Bytes() + s.fieldsets.memory.Bytes()
	b.Output = s.out.Memory()
	b.Replies, b.Messages = s.out.Pending()
	return b
}

// gauges returns the session's gauges, except those of its Reader and Writer.
func (s *Session) gauges() [7]*conn.Gauge {
	return [...]*conn.Gauge{&s.pipelineMemory, &s.batch.Held, &s.batch.Relayed, &s.queueMemory.Gauge, &s.watches.memory, &s.stateMemory, &s.fieldsets.memory}
}

// BufferBudget returns the budget that all clients' buffers share.
func (sh *Shared) BufferBudget() *conn.BufferMemory { return &sh.buffers }

// ShedClients disconnects the clients with the largest buffers, until the other large buffers total
// at most keep bytes. It ignores clients that await the log: their commands may be applied, and
// disconnecting them would free nothing.
func (sh *Shared) ShedClients(keep int64) {
	for _, h := range sh.largeHolders() {
		if h.awaitsLog() {
			continue
		}
		if keep -= h.bytes; keep < 0 {
			sh.Log.Warn("Closing client whose buffers take memory that this node is short of", "client", h.addr(), "bytes", h.bytes)
			sh.Stats.EvictedClients.Add(1)
			h.kill()
		}
	}
}

func (sh *Shared) buffersAwaitLog() bool {
	return slices.ContainsFunc(sh.largeHolders(), holder.awaitsLog)
}

func (sh *Shared) fitsHeap(n int) bool {
	meter := sh.Machine.NewMeter()
	defer meter.Finish()
	return meter.Allocate(n)
}

// chargeTo charges the replies of a session that has no connection of its own to the HTTP handler that is running on c.
// A nil c stops the charging.
func (s *Session) chargeTo(c *conn.HTTPConn) {
	var changed func()
	if c != nil {
		changed = func() { c.Handler.Set(s.out.Memory() + s.batch.Held.Bytes() + s.batch.Relayed.Bytes()) }
	}
	s.out.OnResize(changed)
	s.batch.Held.OnSet, s.batch.Relayed.OnSet = changed, changed
}

func (sh *Shared) largestClient() int64 {
	holders := sh.largeHolders()
	if len(holders) == 0 {
		return 0
	}
	return holders[len(holders)-1].bytes
}

// A holder is a client with large buffers.
type holder struct {
	client *Session       // nil for an HTTP client
	http   *conn.HTTPConn // nil for any other client
	bytes  int64
}

func (h holder) awaitsLog() bool { return h.client != nil && h.client.batch.AwaitsLog() }

func (h holder) addr() string {
	if h.http != nil {
		return h.http.RemoteAddr().String()
	}
	return h.client.Addr()
}

// kill disconnects the client in the background, because closing a TLS connection may block.
func (h holder) kill() {
	if h.http != nil {
		go h.http.Close()
		return
	}
	h.client.cancel()
	go h.client.Kill()
}

// largeHolders returns the clients with large buffers that have not been killed, smallest first.
func (sh *Shared) largeHolders() (holders []holder) {
	for _, c := range sh.Sessions() {
		if n := c.Buffers().Total(); n >= conn.LargeBuffer && c.ctx.Err() == nil {
			holders = append(holders, holder{client: c, bytes: int64(n)})
		}
	}
	for _, c := range sh.buffers.HTTPConns() {
		if n := c.Memory(); n >= conn.LargeBuffer {
			holders = append(holders, holder{http: c, bytes: int64(n)})
		}
	}
	slices.SortFunc(holders, func(a, b holder) int { return cmp.Compare(a.bytes, b.bytes) })
	return holders
}

// Sessions returns the sessions of all connections, including those of routers.
func (sh *Shared) Sessions() []*Session { return append(sh.Clients.All(), sh.Routed.All()...) }
