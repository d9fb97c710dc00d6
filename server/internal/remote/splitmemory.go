package remote

import (
	"context"

	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/internal/route"
)

// unchargedSplits is how much memory a batch's split commands may take without a reservation. It covers about 300 keys.
const unchargedSplits = 32 << 10

// splitMemory charges the split commands of a batch to the budget for large commands. A short command becomes large
// when it is split, because each slot needs a request of its own.
type splitMemory struct {
	bytes       int64
	reservation *request.Reservation // nil until bytes exceeds unchargedSplits
	refused     bool                 // a command did not fit, so no later one may run
}

// reserve waits for the memory of a command, or returns the error that refuses the command. The reservation is pinned, so
// that a client is not evicted because another group is slow.
func (m *splitMemory) reserve(client context.Context, budget *request.LargeCommandMemory, evict func(), charge int64) error {
	if m.bytes += charge; m.bytes <= unchargedSplits {
		return nil
	}
	if m.reservation == nil {
		m.reservation = budget.NewReservation(evict)
	}
	if m.refused = !m.reservation.Await(client, m.bytes, m.bytes); m.refused {
		return route.NoMemory(m.reservation.Oversized())
	}
	m.reservation.Pin()
	return nil
}

// awaitClient calls write, which waits until the client has accepted some replies. It unpins the reservation meanwhile,
// so the client can be evicted only while its own reading causes the delay.
func (m *splitMemory) awaitClient(write func() error) error {
	m.reservation.Unpin()
	defer m.reservation.Pin()
	return write()
}

func (m *splitMemory) release() {
	m.reservation.Resize(0)
	*m = splitMemory{}
}
