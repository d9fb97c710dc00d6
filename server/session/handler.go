package session

import (
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// argumentCopies is how often a handler may copy its arguments: into strings, lists, errors and log entries. A command
// that is declared Fast must not.
const argumentCopies = 8

// replyPerArgument is the size of a confirmation, without the argument that it repeats.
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

// retained returns the memory that earlier commands have left with the session.
func (s *Session) retained() int {
	return s.stateMemory.Bytes() + s.watches.memory.Bytes() + s.fieldsets.memory.Bytes()
}

// chargeState counts what a handler has left with the session among the client's buffers. before is the earlier result of
// retained. The budget for buffers exempts the largest client, so a client is also disconnected if its state grows while
// the heap could not take half as much again, as a growing table does.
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

// A replyGuard reserves the memory of a session command's reply. It never refuses a reply in proportion to the request,
// such as that of SUBSCRIBE, because the command has taken effect by then.
type replyGuard struct {
	meter   *workmem.Meter
	certain int // the size of the buffer that such a reply may need
}

// GrowReply implements resp.Guard.
func (g replyGuard) GrowReply(size int) bool { return size <= g.certain || g.meter.GrowReply(size) }
