package lease

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"time"
)

// This file covers writes that travel as a single request. Their leases cannot be renewed, so a write whose lease has
// expired is sent again under a new one.

// Size is the length of an encoded stamp (a reading of the receiver's clock) or grant (a deadline on that clock). Each
// consists of a process ID and a Time.
const Size = 16

// processID tells this process's clock from that of an earlier process, or of another node at the same address.
var processID = rand.Uint64()

var errMalformed = errors.New("malformed stamp")

// Stamp returns an encoded reading of this process's clock. A receiver sends it in answer to the first step of Call.
func Stamp() []byte { return encode(processID, Now()) }

// Accept returns the Lease for a grant from Call. It is expired if the grant is malformed or meant for another process.
func Accept(grant []byte) *Lease {
	l := New()
	if id, deadline, ok := decode(grant); ok && id == processID {
		l.Extend(deadline)
	}
	l.Seal()
	return l
}

// Outcome is what the sender has learned about a request.
type Outcome uint8

const (
	// Settled means that the request cannot take effect any more.
	Settled Outcome = iota
	// Late means that the receiver has refused the request only because its lease had expired.
	Late
	// Pending means that the request may still be on its way.
	Pending
)

// Call sends a write under a lease that ends no later than the one in ctx. It calls stamp to get the receiver's clock
// reading (see Stamp), and then calls send with a grant, which is the write's deadline on that clock. While the outcome
// is Late, Call repeats both steps with a lease of up to twice the length, so a slow link or a long queue only delays
// the write. If the outcome is Pending, Call waits for the lease to expire, even if ctx is done.
//
// An error comes from stamp, and means that no request has had an effect.
func Call(ctx context.Context, stamp func() ([]byte, error), send func(grant []byte) Outcome) error {
	upstream := FromContext(ctx)
	for length := time.Duration(0); ; {
		asked := Now()
		answer, err := stamp()
		if err != nil {
			return err
		}
		id, reading, ok := decode(answer)
		if !ok {
			return errMalformed
		}
		now := Now()
		g := NewGrantor(reading, now)
		length = max(2*length, lengthFor(time.Duration(now-asked)))
		switch send(encode(id, g.grantUntil(upstream, now.Add(length)))) {
		case Settled:
			return nil
		case Pending:
			time.Sleep(Until(g.Granted()))
			return nil
		}
		if upstream.State(Now()) != Valid {
			return nil
		}
		// Double only the time that this attempt took, so that quick refusals do not lengthen the next lease.
		length = min(length, time.Duration(Now()-asked))
	}
}

func encode(id uint64, t Time) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, Size), id), uint64(t))
}

func decode(b []byte) (id uint64, t Time, ok bool) {
	if len(b) != Size {
		return 0, 0, false
	}
	return binary.BigEndian.Uint64(b), Time(binary.BigEndian.Uint64(b[8:])), true
}
