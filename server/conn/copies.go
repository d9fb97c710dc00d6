package conn

import "context"

// This file limits the copies of large commands that are on their way to other groups. The budget for large commands
// counts each command once. But the router copies the command to send it, and so does the session that receives it,
// which may be on this node. If all commands were copied at once, the buffers would exceed their limit.

const (
	// LargeCopy is the size from which the requests of an exchange need AwaitCopy. The turn to exchange covers less.
	LargeCopy = exchangeMemory
	// Copies need no turn as long as they total at most 1/copyDivisor of the limit.
	copyDivisor = 8
)

// A Copy is a client's permission to hold the encoded requests of one exchange. The zero value permits nothing.
type Copy struct {
	budget *BufferMemory
	bytes  int64
	turn   *Turn
}

// AwaitCopy waits until c may grow to n bytes, or ctx is done. Once the copies have used up their share of the limit,
// only one client at a time may add to them. The caller must end c when the replies have arrived.
func (b *BufferMemory) AwaitCopy(ctx context.Context, c *Copy, n int) {
	growth := int64(n) - c.bytes
	needsTurn := func() bool {
		limit := b.limit.Load()
		return limit != 0 && b.copied.Load()+growth > limit/copyDivisor
	}
	if c.turn == nil && needsTurn() {
		c.turn = b.awaitTurn(ctx, copying, needsTurn)
	}
	b.copied.Add(growth)
	c.budget, c.bytes = b, int64(n)
}

// End lets other clients copy their commands, and resets c.
func (c *Copy) End() {
	if c.budget != nil {
		c.budget.copied.Add(-c.bytes)
		c.turn.End()
		*c = Copy{}
	}
}
