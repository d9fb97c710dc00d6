package workmem

// minDropped is the size of the shortest reply that KeepReply counts.
const minDropped = 1 << 10

// entryReplies follows the replies that Apply has written for this node's clients.
type entryReplies struct {
	pending   int64 // bytes in the current entry, whose other copies are made only after the entry
	unchecked int64 // bytes since the Heap last had space for all copies
	overdrawn bool  // the Heap has had no space during the current entry
}

// BeginEntry starts the replies of another log entry.
func (m *Meter) BeginEntry() { m.written.pending, m.written.overdrawn = 0, false }

// KeepReply reports whether the node can afford a reply of n bytes that Apply has just written. If not, the caller
// must replace it with an error. The server's estimate of a reply is too low if the value has grown in the meantime,
// and Apply cannot wait for memory. Only this node builds the reply, so the answer may depend on its Heap.
func (m *Meter) KeepReply(n int) bool {
	return n < minDropped || m.Heap == nil || m.keepReply(int64(n))
}

func (m *Meter) keepReply(n int64) bool {
	r := &m.written
	if r.unchecked += n; r.unchecked > Ordinary && !r.overdrawn { // a refusal costs a collection, so it holds for the entry
		if r.overdrawn = m.Heap.Overdraws((ReplyCopies - 1) * (r.pending + n)); !r.overdrawn {
			r.unchecked = 0
		}
	}
	if !r.overdrawn {
		r.pending += n
	}
	return !r.overdrawn
}
