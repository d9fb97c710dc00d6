package request

import "context"

// A WaitingSource is a source that takes part in a Reader's waits for memory.
type WaitingSource interface {
	// Client returns the context for Reservation.Await.
	Client() context.Context
	// Resume is called after the Reader may have waited for memory. The source must not count that time
	// against the client.
	Resume()
	// Relayed reports whether the commands come from a router; see Reservation.Relay.
	Relayed() bool
	// Scarce reports whether memory is so short that clients must queue to enlarge their buffers.
	Scarce() bool
}

func (r *Reader) scarce() bool {
	src, ok := r.src.(WaitingSource)
	return ok && src.Scarce()
}

// client returns the context for Reservation.Await.
func (r *Reader) client() context.Context {
	if src, ok := r.src.(WaitingSource); ok {
		return src.Client()
	}
	return context.Background()
}

// await calls Reservation.Await.
func (r *Reader) await(bytes, final int64) bool {
	if src, ok := r.src.(WaitingSource); ok {
		defer src.Resume()
	}
	return r.reservation.Await(r.client(), bytes, final)
}

// reserve charges a buffer of the given size to the reservation, and waits for the memory if necessary. It reports
// whether there is enough. The first maxRetainedBuffer bytes are not charged.
func (r *Reader) reserve(size int) bool {
	over := int64(max(0, size-maxRetainedBuffer))
	var final int64
	if !r.skipping {
		final = r.declared - maxRetainedBuffer
	}
	// While memory is scarce, charge even the first bytes of a large command. The client then waits for memory now,
	// instead of first filling a buffer that the budget does not count.
	if final > 0 && r.scarce() {
		over = max(over, min(final, maxRetainedBuffer))
	}
	if over == 0 && !r.large {
		return true
	}
	if !r.await(over, final) {
		return false
	}
	r.large = over > 0
	return true
}

// trimReservation releases the memory that was reserved for the last pipeline. Only the charge for the buffer remains.
func (r *Reader) trimReservation() {
	if over := r.bufferCharge(); (r.large || over > 0) && r.reservation.Resize(over) {
		r.large = over > 0
	}
}
