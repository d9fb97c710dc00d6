package route

import (
	"context"
	"errors"
	"strconv"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// ErrNoOutside is the reply to an external client when the leader has no --outside-addr to redirect
// it to.
const ErrNoOutside resp.Error = "CLUSTERDOWN The leader has told no address for clients outside; start all nodes with --outside-addr"

const (
	// errRemoved uses CLUSTERDOWN so that cluster clients try another node.
	errRemoved resp.Error = "CLUSTERDOWN This node was removed from its cluster; connect to a member"
	errRetired resp.Error = "CLUSTERDOWN This node is retired: the learners of its cluster were promoted; connect to them"
	// errCannotForward is the reply to a client that does not follow MOVED when this node has
	// stopped applying entries and cannot forward its command.
	errCannotForward resp.Error = "CLUSTERDOWN This node was removed, or has a wrong state or a hanging disk; connect to another"
	// errCanceled is the reply to a canceled read or wait. Writes are never canceled.
	errCanceled resp.Error = "ERR The command was given up before it ended"
)

// TooLarge returns the reply to a command larger than limit bytes.
func TooLarge(limit int64) resp.Error {
	return resp.Error("ERR command exceeds the maximum size of " + strconv.FormatInt(limit, 10) + " bytes")
}

// NoMemory returns the error reply for a command or transaction that does not fit into the memory budget for large
// commands. If oversized is set, the request alone exceeds the budget. Otherwise other large commands are using it up.
func NoMemory(oversized bool) resp.Error {
	if oversized {
		return "TRYAGAIN The request takes over a quarter of this node's free memory " +
			"(lower maxmemory, or raise GOMEMLIMIT or the node's memory)"
	}
	return "TRYAGAIN Too many large commands at once"
}

// WireError converts err to an error reply. key, which may be nil, selects the slot in MOVED.
//
// No other function turns Go errors into MOVED, CLUSTERDOWN, TRYAGAIN or UNKNOWN. Clients retry
// automatically after the first three, so those are reserved for commands that had no effect.
func (r *Route) WireError(err error, key []byte) resp.Error {
	var (
		wire      resp.Error
		notLeader *api.NotLeaderError
		refused   *api.RefusedError
		moved     *api.MovedError
		down      *api.SlotDownError
	)
	switch {
	case errors.As(err, &wire):
		return wire
	case errors.As(err, &moved):
		return r.moved(moved)
	case errors.As(err, &down):
		if errors.Is(err, api.ErrForked) || errors.Is(err, api.ErrDiverged) {
			r.misrouted = r.misrouted || r.found.bySentinel || r.Forwards() // a load balancer may pick another node next time
		}
		return resp.Error("CLUSTERDOWN " + down.Reason)
	case errors.As(err, &notLeader) && r.ForwardsWrites():
		r.misrouted = true // a load balancer may pick another node next time
		return errCannotForward
	case errors.As(err, &notLeader):
		return r.Redirect(notLeader.Leader, key)
	case errors.As(err, &refused):
		return resp.Error("ERR " + refused.Reason)
	case errors.Is(err, api.ErrUnknownNoSpace):
		return resp.ErrUnknown + ", because a disk is full"
	case errors.Is(err, api.ErrUnknownOutcome):
		return resp.ErrUnknown + resp.Error(api.CauseSuffix(err))
	case errors.Is(err, api.ErrInstallFailed):
		r.noteRefusal()
		return "CLUSTERDOWN This node is behind, and has failed to install the leader's snapshot; use another node"
	case errors.Is(err, api.ErrNoLeader):
		r.noteRefusal()
		return resp.ErrClusterDown + resp.Error(api.CauseSuffix(err))
	case errors.Is(err, api.ErrShutdown):
		return "CLUSTERDOWN This node is shutting down"
	case errors.Is(err, api.ErrRemoved):
		r.misrouted = r.found.bySentinel || r.Forwards()
		if r.noteRefusal(); errors.Is(err, api.ErrRetired) {
			return errRetired
		}
		return errRemoved
	case errors.Is(err, api.ErrOverloaded), errors.Is(err, fsm.ErrTickNeeded):
		return "TRYAGAIN Too many commands are waiting"
	case errors.Is(err, api.ErrOutdated):
		return "TRYAGAIN The leader or the users change too often"
	case errors.Is(err, api.ErrLogFull):
		r.misrouted = true // another node may have space
		return "MISCONF No space is left on the disk of this node, so it cannot forward writes"
	case errors.Is(err, api.ErrDiskFull):
		return resp.ErrDiskFull
	case errors.Is(err, api.ErrTooLarge):
		return TooLarge(r.cfg.Settings.MaxCommand.Load())
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return errCanceled
	}
	r.cfg.Log.Error("command failed with an unexpected error", "error", err)
	return resp.Error("ERR " + err.Error())
}

// Redirect returns the reply that sends the client to leader: MOVED, or REDIRECT after CLIENT CAPA
// redirect. It returns CLUSTERDOWN if the leader's address is unknown.
func (r *Route) Redirect(leader system.Member, key []byte) resp.Error {
	r.noteRefusal()
	host, port := r.Endpoint(leader)
	switch {
	case port == 0 && r.port.Outside:
		return ErrNoOutside
	case port == 0:
		return resp.ErrClusterDown
	case r.redirects:
		return resp.Error("REDIRECT " + host + ":" + strconv.Itoa(port))
	}
	return resp.Error("MOVED " + strconv.Itoa(resp.Slot(key)) + " " + host + ":" + strconv.Itoa(port))
}
