package api

import (
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/fsm/system"
)

// The errors that tell the outcome of a request. Exactly one function, session.wireError,
// turns them into replies.
var (
	// ErrNoLeader: no leader was found in time. Nothing was done.
	ErrNoLeader = errors.New("no leader")
	// ErrUnknownOutcome: the command may have been done or not, or may still be done.
	ErrUnknownOutcome = errors.New("outcome unknown")
	// ErrTooLarge: the proposal is larger than an entry may be. Nothing was done.
	ErrTooLarge = errors.New("command exceeds the maximum entry size")
	// ErrOverloaded: too much is waiting for a leader or for the disk. Nothing was done.
	ErrOverloaded = errors.New("too many commands waiting")
	// ErrDiskFull: no voter has the disk space to log more. Nothing was done.
	ErrDiskFull = errors.New("no space left on disk")
	// ErrOutdated: a proposal was not forwarded, because this node leads by now, or has not applied
	// a change of users, or the leader has ended its wait. Nothing was done. It may be proposed
	// again after a read barrier.
	ErrOutdated = errors.New("this node is behind")
	// ErrShutdown: the node is going down. Nothing was done.
	ErrShutdown = errors.New("node is shutting down")
	// ErrRemoved: this node was removed from its cluster, and currently knows no leader
	// there. Nothing was done.
	ErrRemoved = errors.New("this node was removed from its cluster; connect to a member")
)

// NotLeaderError says that another node leads. Nothing was done.
type NotLeaderError struct {
	// Leader is the member that leads, with its announced addresses.
	Leader system.Member
}

func (e *NotLeaderError) Error() string { return "not the leader; " + e.Leader.ID + " is" }

// RefusedError refuses a request about membership or administration. Reason is for the
// person who asked. Nothing was done. Final says that it is no use to ask again.
type RefusedError struct {
	Reason string
	Final  bool
}

func (e *RefusedError) Error() string { return e.Reason }

// Refusef returns a RefusedError with a formatted reason.
func Refusef(format string, args ...any) error {
	return &RefusedError{Reason: fmt.Sprintf(format, args...)}
}

// RefuseFinalf is like Refusef for a refusal that retrying cannot fix.
func RefuseFinalf(format string, args ...any) error {
	return &RefusedError{Reason: fmt.Sprintf(format, args...), Final: true}
}
