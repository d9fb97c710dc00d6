package pipeline

import (
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/internal/route"
)

// unchargedSplits is the charge up to which a batch's split commands are not large. It covers about 300 keys.
const unchargedSplits = 32 << 10

// splitMemory charges the split commands of a batch to the budget for large commands. A short command becomes large
// when it is split, because each slot needs a request of its own.
type splitMemory struct {
	bytes       int64
	reservation *request.Reservation // nil until bytes exceeds unchargedSplits
	refused     bool                 // a command did not fit, so no later one may run
}

// reserve adds the charge of a command, or returns the error that refuses the command.
func (m *splitMemory) reserve(budget *request.LargeCommandMemory, charge int64) error {
	if m.bytes += charge; m.bytes <= unchargedSplits {
		return nil
	}
	if m.reservation == nil {
		m.reservation = budget.NewReservation(nil)
	}
	if m.refused = !m.reservation.Resize(m.bytes); m.refused {
		return route.NoMemory(m.reservation.Oversized())
	}
	return nil
}

func (m *splitMemory) release() {
	m.reservation.Resize(0)
	*m = splitMemory{}
}
