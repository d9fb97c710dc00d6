// Package workmem meters the working memory of a command: its temporary data, the result that it is
// building, and its reply. It knows nothing about keys or the Go heap.
//
// A logged command is measured against a Limit that follows from its log entry, so all replicas decide
// alike. A local command, which only one node runs, is measured against that node's Heap.
package workmem

import "math"

// Ordinary is the working memory that a command gets without any check, even on a full node.
const Ordinary = 1 << 20

// ReplyCopies is how many copies of a reply that is written in Apply exist on its way to the client.
const ReplyCopies = 3

// A Heap is the memory of this node. It must be safe for concurrent use.
type Heap interface {
	// Claim reports whether n more bytes fit, and if so sets them aside. It may collect garbage first.
	Claim(n int64) bool
	// Unclaim ends a claim whose bytes have been allocated or are not needed.
	Unclaim(n int64)
	// Pace waits for a collection if garbage has taken the process over its limit.
	Pace()
	// Overdraws reports whether n more bytes would take the process over its limit. It allows more than Claim, and may
	// collect garbage first.
	Overdraws(n int64) bool
}

// A Limit bounds logged commands.
type Limit interface {
	// WorkingMemory returns the bytes that the running command may use. The result must be identical
	// on all replicas.
	WorkingMemory() int64
	// MaxGrowth returns the bytes that maxmemory lets the running command add to the keyspace, under the same rule.
	MaxGrowth() int64
	// FreeForDefinitions returns the bytes by which scripts, libraries and the search catalog may grow, under the same rule.
	FreeForDefinitions() int64
	// LimitsParsing reports whether the memory of parsers counts.
	LimitsParsing() bool
}

// A Meter follows one command at a time. A nil Meter grants everything.
type Meter struct {
	// Heap may be nil. It refuses only local commands; for logged ones it merely makes room.
	Heap Heap
	// Limit is nil while the command is local.
	Limit Limit
	// InApply is set if the reply is subject to ReplyCopies.
	InApply bool
	// Required keeps the Heap from refusing a local command.
	Required bool
	// Relieve, if set, frees memory that only this node holds, and reports whether there was any. It does so only
	// if the Heap lacks n bytes. GrowReply does not call it, because a reply may grow during a write.
	Relieve func(n int64) bool

	used       int64 // reserved by the running command
	replies    int64 // reserved for replies since ResetReplies
	allReplies int64 // reserved for replies so far
	limit      int64 // cached result of Limit, or 0
	claimed    int64 // the open claim on Heap
	credit     int64 // the part of that claim that is not reserved yet
	unclaimed  int64 // what commands that must run may still take without a claim
	exceeded   bool

	written entryReplies
}

// Reserve accounts for n bytes that the command is about to allocate, and reports whether they fit.
// If they do not, the command must stop without writing; it fails whatever it returns. A command may
// therefore call Reserve only before its first write. n must not depend on memory layout.
func (m *Meter) Reserve(n int) bool {
	if m == nil {
		return true
	}
	m.used += int64(n)
	return m.used+m.replies <= Ordinary || m.check(int64(n))
}

// Allowance returns the working memory that a logged command may use. A local command has no fixed limit, so for it the
// result is math.MaxInt64.
func (m *Meter) Allowance() int64 {
	if m == nil || m.Limit == nil {
		return math.MaxInt64
	}
	return max(m.Limit.WorkingMemory(), Ordinary)
}

// MayGrow reports whether the command may add n bytes to the keyspace. It is for a command that cannot predict its
// growth, and must then revert its writes.
func (m *Meter) MayGrow(n int) bool {
	return m == nil || m.Limit == nil || int64(n) <= m.Limit.MaxGrowth()
}

// MayDefine reports whether the command may add n bytes to the scripts, the libraries or the search catalog, which then
// take total bytes. Even on a full node, each of the three may take as much as the command's Allowance.
func (m *Meter) MayDefine(n, total int64) bool {
	return n <= 0 || total <= m.Parsing().Allowance() || n <= m.Limit.FreeForDefinitions()
}

// Release undoes a Reserve, for memory that the command no longer references.
func (m *Meter) Release(n int) {
	if m != nil && !m.exceeded {
		m.used -= int64(n)
	}
}

// ReserveReply is like Reserve, for n bytes of a logged command's reply. Replicas that discard the
// reply must call it too. The bytes stay reserved until ResetReplies.
func (m *Meter) ReserveReply(n int) bool {
	if m == nil || m.Limit == nil {
		return true
	}
	size := ReplyCopies * int64(n)
	m.allReplies += size
	if m.replies += size; m.used+m.replies <= Ordinary {
		return true
	}
	if !m.check(0) {
		return false
	}
	if m.replies%Ordinary < size { // once for each megabyte
		m.MakeRoom(max(size, Ordinary))
	}
	return true
}

// MakeRoom prepares for n bytes that a logged command is about to allocate, and that its limits allow. Like Reserve,
// it must precede the command's first write.
func (m *Meter) MakeRoom(n int64) {
	if m != nil && n >= Ordinary && m.mustRun() && m.Relieve != nil {
		m.Relieve(n)
	}
}

// ResetReplies begins a transaction, or a command outside one.
func (m *Meter) ResetReplies() { m.replies = 0 }

// AllReplies returns the total that ReserveReply has counted. Only its growth during a command is the same on all replicas.
func (m *Meter) AllReplies() int64 { return m.allReplies }

// Exceeded reports whether the running command has been refused memory.
func (m *Meter) Exceeded() bool { return m != nil && m.exceeded }

// Allocate reports whether the node has n bytes for memory that has a limit of its own, such as a
// script's heap. It never refuses a logged command.
func (m *Meter) Allocate(n int) bool { return m == nil || m.claimOrRelieve(int64(n)) || m.mustRun() }

// GrowReply implements resp.Guard.
func (m *Meter) GrowReply(size int) bool {
	n := int64(size)
	if m == nil || m.Heap == nil {
		return true
	}
	if n <= Ordinary {
		// The buffers that a growing reply discards add up to five times its size, so let the collector keep up.
		m.Heap.Pace()
		return true
	}
	if m.InApply {
		n = ReplyCopies*n + (ReplyCopies-1)*m.written.pending
	}
	return m.claim(n) || m.mustRun()
}

// Finish ends a command, and reports whether all its reservations were granted.
func (m *Meter) Finish() (ok bool) {
	return m == nil || m.used|m.limit|m.claimed == 0 || m.reset()
}

func (m *Meter) reset() (ok bool) {
	ok = !m.exceeded
	m.used, m.limit, m.exceeded = 0, 0, false
	m.unclaim()
	return ok
}

// mustRun reports whether the command ignores a refusal by the Heap.
func (m *Meter) mustRun() bool { return m.Limit != nil || m.Required }

// check decides on a reservation of n bytes that is already counted.
func (m *Meter) check(n int64) bool {
	if m.Limit != nil {
		if m.limit == 0 {
			m.limit = m.Allowance()
		}
		m.exceeded = m.exceeded || m.used+m.replies > m.limit
	}
	if m.exceeded || m.used <= Ordinary {
		return !m.exceeded
	}
	if m.credit < n {
		size := max(n, Ordinary)
		granted := m.claimOrRelieve(size)
		if !granted {
			size = max(size, m.used) // do not collect in vain for every megabyte
		}
		m.exceeded, m.credit = !granted && !m.mustRun(), size
	}
	m.credit -= n
	return !m.exceeded
}

// claimOrRelieve is like claim, but also handles a command that must run even if the Heap refuses. Each refused claim
// costs a garbage collection, and a node that stays full would spend all its time collecting. So for a while after a
// refusal, such commands skip their small claims, and wait for a collection only if the process is over its limit.
func (m *Meter) claimOrRelieve(n int64) bool {
	const backoff, maxUnclaimed = 16 * Ordinary, 2 * Ordinary
	if !m.mustRun() {
		return m.claim(n)
	}
	relieve := func() bool { return m.Relieve != nil && m.Relieve(n) }
	if m.unclaimed > 0 && n <= min(m.unclaimed, maxUnclaimed) {
		m.unclaimed -= n
		relieve()
		m.Heap.Pace()
		return false
	}
	if m.claim(n) || relieve() && m.claim(n) {
		m.unclaimed = 0
		return true
	}
	m.unclaimed = backoff
	return false
}

// claim replaces the open claim, whose bytes are part of the heap by now.
func (m *Meter) claim(n int64) bool {
	if m.unclaim(); m.Heap == nil {
		return true
	}
	if !m.Heap.Claim(n) {
		return false
	}
	m.claimed = n
	return true
}

func (m *Meter) unclaim() {
	if m.claimed != 0 {
		m.Heap.Unclaim(m.claimed)
	}
	m.claimed, m.credit = 0, 0
}
