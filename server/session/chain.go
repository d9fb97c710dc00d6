package session

import (
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/route"
)

// This file implements the session's side of a chain. A chain is the part of a batch that begins with a blocking
// command, such as BLPOP. It runs without blocking, and stops at the first blocking command that finds no data. The
// session then dispatches that command and the later ones again. A command may therefore join a chain only if
// dispatching it has no effect other than adding it to the batch.

// chainWindow limits the number of blocking commands in a chain, once an earlier chain of the pipeline has stopped. The
// commands after a stop are dispatched again, so without a limit a pipeline in which every command blocks would take
// quadratic time.
type chainWindow struct {
	limit int32 // 0 (no limit) until a chain stops; then 1, and doubled whenever used reaches it
	used  int32
	stop  int32 // 1 + the index of the frame at which the last chain stopped
}

// addChained tries to add a blocking command to the batch as part of a chain, and reports whether it has handled the
// command.
func (s *Session) addChained(args [][]byte, decl *spec.Command) bool {
	w := &s.chains
	if int(w.stop) == s.index+1 || s.routed != nil && !s.routed.NoWait() || s.wrapped || s.replyMode == ReplySkip || s.Caching() {
		return false
	}
	last := s.index == len(s.frames)-1
	slot, routed, ok := s.soleLog(decl, args)
	if !ok || routed && !s.batch.CanRouteChain(args, last) || !routed && !s.batch.CanChain(args, decl, last) {
		return false
	}
	if w.limit > 0 && w.used == w.limit {
		s.batch.Flush()
		w.limit, w.used = 2*w.limit, 0
	}
	w.used++
	if err := s.batch.AddChained(args, decl, s.replyMode != ReplyOn, s.index); err != nil {
		s.reject(decl, err)
	} else if routed {
		s.batch.RouteChain(s.index, slot)
	}
	return true
}

// continueChain runs the batch, unless the next command can join the batch's chain. It returns the index of the frame
// to dispatch next, which is an earlier frame if the chain has stopped.
func (s *Session) continueChain() (next int) {
	if next = s.index + 1; next == len(s.frames) || !s.canFollow(&s.frames[next]) {
		s.batch.Flush()
	}
	if s.batch.Stopped() {
		next = s.batch.TakeStop()
		s.chains = chainWindow{limit: 1, stop: int32(next + 1)}
	}
	return next
}

// endChain runs the batch if it has a chain. Call it before the current command does anything that cannot be undone. It
// reports whether the chain has stopped, in which case the current command will be dispatched again.
func (s *Session) endChain() (stopped bool) {
	if s.batch.Chained() {
		s.batch.Flush()
	}
	return s.batch.Stopped()
}

// canFollow reports whether the frame's command may join the chain, because dispatching it will only add it to the
// batch.
func (s *Session) canFollow(f *request.Frame) bool {
	if f.TooLarge || f.NoMemory || s.shared.Pause.Current() != nil {
		return false
	}
	args, err := f.Args, error(nil)
	if renames := s.shared.Catalog.Renames; renames != nil {
		if args, err = renames.Resolve(args); err != nil {
			return false
		}
	}
	var decl *spec.Command
	if cmd, isSession, err := s.shared.commands.find(args); isSession {
		if err != nil || cmd.Message == nil {
			return false
		}
		decl = &cmd.Command
	} else if decl, err = s.shared.Machine.Lookup(args); err != nil || !s.runsWithChain(decl, args) {
		return false
	}
	return s.Account().All() || s.Account().Check(decl, args).Reason == acl.Allowed
}

// runsWithChain reports whether a data command goes to the same log as the batch's chain.
func (s *Session) runsWithChain(decl *spec.Command, args [][]byte) bool {
	slot, routed, ok := s.soleLog(decl, args)
	chainSlot, chainRouted := s.batch.RoutedChain()
	return ok && routed == chainRouted && (!routed || slot == chainSlot)
}

// soleLog reports in ok whether a data command involves the log of only one group. If the router must send the command
// to another group, routed is true and slot is the command's slot.
func (s *Session) soleLog(decl *spec.Command, args [][]byte) (slot int, routed, ok bool) {
	if decl.Prepared || decl.Reach == spec.HomeGroup || decl.Reach == spec.AllGroups || !s.shared.Users.CaughtUp() {
		return 0, false, false
	}
	if !s.ChecksSlots() {
		return 0, false, true
	}
	c, view := route.NewCommand(decl, args), s.SlotView()
	if !c.Keyed || c.CrossSlot != nil || catalog.RunsScript(decl) { // a script may have to be fetched from another group first
		return 0, false, false
	}
	placement, _ := route.Place(&c, &view)
	return c.Slot, placement == route.RouteToGroup, placement == route.RouteToGroup || view.Shards.Settled(c.Slot)
}
