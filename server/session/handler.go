package session

import (
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// argumentCopies is how many copies of its arguments a handler may make, in strings, lists, errors and log entries. No
// memory is reserved for a command that is declared Fast, so its handler must not make such copies.
const argumentCopies = 8

// replyPerArgument is the size of a reply that confirms one argument, as SUBSCRIBE sends for each channel. It excludes
// the argument itself.
const replyPerArgument = 64

// runHandler runs a session command, and fails it if the node has no memory to parse it or to reply.
func (s *Session) runHandler(cmd *Command, args [][]byte, w *resp.Writer) error {
	defer s.chargeState(s.retained())
	if cmd.Flags&spec.Fast != 0 {
		return cmd.Run(s, args, w)
	}
	meter, size := s.shared.Machine.NewMeter(), argBytes(args)
	defer meter.Finish()
	if size > workmem.Ordinary/2 && !meter.Reserve(argumentCopies*size) {
		return resp.ErrWorkingMemory
	}
	w.SetGuard(replyGuard{meter, 2*(w.Mark()+size+replyPerArgument*len(args)) + workmem.Ordinary})
	err := cmd.Run(s, args, w)
	if w.SetGuard(nil); w.Refused() {
		return resp.ErrWorkingMemory
	}
	return err
}

// retained returns the memory of the state that the session keeps between commands, such as subscriptions, watched keys
// and fieldsets.
func (s *Session) retained() int {
	return s.stateMemory.Bytes() + s.watches.memory.Bytes() + s.fieldsets.memory.Bytes()
}

// chargeState counts the state that a handler has added to the session among the client's buffers. before is the result
// of retained from before the handler ran.
//
// The budget for buffers exempts the largest client, so it alone would let one client's state grow without bound.
// chargeState therefore disconnects a client whose state has grown if the heap cannot hold another 50% of that state,
// which is what a table needs to grow.
func (s *Session) chargeState(before int) {
	mode, _ := s.TrackingMode()
	if n := s.subscriber.Bytes() + mode.Bytes() + s.NameBytes(); n != s.stateMemory.Bytes() {
		s.stateMemory.Set(n)
	}
	if n := s.retained(); n/workmem.Ordinary > before/workmem.Ordinary && s.nc != nil && !s.shared.fitsHeap(n/2) {
		s.shared.Log.Warn("Closing client whose state takes memory that this node is short of", "client", s.Addr(), "bytes", n)
		s.shared.Stats.EvictedClients.Add(1)
		s.Quit()
	}
}

// A replyGuard reserves the memory of a session command's reply. It never refuses a reply whose size is proportional to
// the request, such as that of SUBSCRIBE, because the command has already taken effect when it replies.
type replyGuard struct {
	meter   *workmem.Meter
	certain int // the buffer size up to which GrowReply never refuses
}

// GrowReply implements resp.Guard.
func (g replyGuard) GrowReply(size int) bool { return size <= g.certain || g.meter.GrowReply(size) }
