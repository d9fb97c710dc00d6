package session

import (
	"context"
	"errors"
	"strconv"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// wireError turns an error into the reply that the client gets. it is the data command that
// failed, nil for a session command. No other function turns Go errors into MOVED,
// CLUSTERDOWN, TRYAGAIN or UNKNOWN. Clients resend a command after the first three by
// themselves, so those are only for commands that were certainly not done.
func wireError(err error, it *item, s *Session) resp.Error {
	var (
		wire    resp.Error
		other   *api.NotLeaderError
		refused *api.RefusedError
	)
	switch {
	case errors.As(err, &wire):
		return wire
	case errors.As(err, &other) && s.Relays():
		s.astray = true // a load balancer may choose another node then
		return errCannotForward
	case errors.As(err, &other):
		return moved(other.Leader, it, s)
	case errors.As(err, &refused):
		return resp.Error("ERR " + refused.Reason)
	case errors.Is(err, api.ErrUnknownOutcome):
		return resp.ErrUnknown
	case errors.Is(err, api.ErrNoLeader):
		s.astray = s.referral == api.AsMaster // this node may be the one that is cut off
		return resp.ErrClusterDown
	case errors.Is(err, api.ErrShutdown):
		return "CLUSTERDOWN This node is shutting down"
	case errors.Is(err, api.ErrRemoved):
		s.astray = s.referral != api.NotReferred || s.Forwards()
		return errRemoved
	case errors.Is(err, api.ErrOverloaded), errors.Is(err, fsm.ErrTickNeeded):
		return "TRYAGAIN Too many commands are waiting"
	case errors.Is(err, api.ErrOutdated):
		return "TRYAGAIN The leader or the users change too often"
	case errors.Is(err, api.ErrDiskFull):
		return resp.ErrDiskFull
	case errors.Is(err, api.ErrTooLarge):
		return TooLarge(s.Settings.MaxCommand.Load())
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return errCut
	}
	s.Log.Error("a command failed", "error", err)
	return resp.Error("ERR " + err.Error())
}

// errRemoved makes a cluster client ask another node; a plain client can read what happened.
const errRemoved resp.Error = "CLUSTERDOWN This node was removed from its cluster; connect to a member"

// errCannotForward is for a client that follows no MOVED, at a node that applies no more entries.
const errCannotForward resp.Error = "CLUSTERDOWN This node was removed, or has a wrong state or a hanging disk; connect to another"

// ErrNoOutside answers a client outside that cannot be sent to the leader.
const ErrNoOutside resp.Error = "CLUSTERDOWN The leader has told no address for clients outside; start all nodes with --outside-addr"

// errCut answers a read or a wait that was given up. A write never is.
const errCut resp.Error = "ERR The command was given up before it ended"

// TooLarge refuses a command that the log would not take.
func TooLarge(limit int64) resp.Error {
	return resp.Error("ERR command exceeds the maximum size of " + strconv.FormatInt(limit, 10) + " bytes")
}

// moved redirects the client to the leader, as a Redis cluster does, or as Valkey does after CLIENT
// CAPA redirect. If the leader's address is not known it answers CLUSTERDOWN.
func moved(leader system.Member, it *item, s *Session) resp.Error {
	host, port := s.Endpoint(leader)
	switch {
	case port == 0 && s.outside:
		return ErrNoOutside
	case port == 0:
		return resp.ErrClusterDown
	case s.redirects:
		return resp.Error("REDIRECT " + host + ":" + strconv.Itoa(port))
	}
	slot := 0
	if it != nil {
		if key, ok := it.firstKey(); ok {
			slot = resp.Slot(key)
		}
	}
	return resp.Error("MOVED " + strconv.Itoa(slot) + " " + host + ":" + strconv.Itoa(port))
}

// isRefusal says whether the data commands after the failed one in its pipeline must fail,
// too: because the node takes no commands at the moment, or because the outcome of this one
// is unknown.
func isRefusal(err error) bool {
	var wire resp.Error
	return !errors.As(err, &wire) && !errors.Is(err, api.ErrTooLarge)
}
