package api

import (
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/fsm/system"
)

// Request outcomes. Except for ErrUnknownOutcome, each guarantees that the command was not applied.
// Package session translates them into replies, in one place.
var (
	// ErrNoLeader means that no leader was found in time.
	ErrNoLeader = errors.New("no leader")
	// ErrExpired is the form of ErrNoLeader for a command whose lease has expired.
	ErrExpired error = &UnavailableError{Err: ErrNoLeader, Cause: "the command did not reach the log in time"}
	// ErrInstallFailed is the form of ErrNoLeader for a follower that has a leader, but cannot catch up with it.
	ErrInstallFailed = &UnavailableError{Err: ErrNoLeader, Cause: "this node has failed to install the leader's snapshot"}
	// ErrUnknownOutcome means that the command may have been applied, or may still be applied. It is never applied
	// after a write that is submitted later to any node of its group. To keep that promise, a node that has forwarded a
	// write must wait for the write's lease to expire before it returns this error; see package lease.
	ErrUnknownOutcome = errors.New("outcome unknown")
	// ErrTooLarge means that the proposal exceeds the size limit.
	ErrTooLarge = errors.New("command exceeds the maximum entry size")
	// ErrOverloaded means that a node lacks the memory for a command, or that a bounded retry has run out.
	// Older leaders also return it when their queue is full.
	ErrOverloaded = errors.New("too many commands waiting")
	// ErrDiskFull means that no quorum has disk space for more entries.
	ErrDiskFull = errors.New("no space left on disk")
	// ErrLogFull is the form of ErrDiskFull for a follower that cannot forward a write, because it could
	// not store the entry from which it builds the reply.
	ErrLogFull = fmt.Errorf("%w of this node", ErrDiskFull)
	// ErrUnknownNoSpace is the form of ErrUnknownOutcome for a command whose entry waits for disk space.
	ErrUnknownNoSpace = fmt.Errorf("%w: no space left on disk", ErrUnknownOutcome)
	// ErrOutdated means that a forwarded proposal was not applied, because this node has become the
	// leader, this node has not yet applied an ACL change, or the leader canceled the blocking
	// command. The proposal may be retried after a read barrier.
	ErrOutdated = errors.New("this node is behind")
	// ErrShutdown means that the node is shutting down.
	ErrShutdown = errors.New("node is shutting down")
	// ErrRemoved means that this node was removed from its cluster and knows no leader to redirect
	// to.
	ErrRemoved = errors.New("this node was removed from its cluster; connect to a member")
)

// UnavailableError is ErrNoLeader or ErrUnknownOutcome after a timeout, with the reason that this node sees.
type UnavailableError struct {
	Err   error
	Cause string // a clause that is shown to the client
}

func (e *UnavailableError) Error() string { return e.Err.Error() + ": " + e.Cause }

// Unwrap returns Err.
func (e *UnavailableError) Unwrap() error { return e.Err }

// CauseSuffix returns ": " and the cause if err is an UnavailableError, and otherwise "".
func CauseSuffix(err error) string {
	if e, ok := errors.AsType[*UnavailableError](err); ok {
		return ": " + e.Cause
	}
	return ""
}

// OutcomeOf classifies the error of a request for lease.Call.
func OutcomeOf(err error) lease.Outcome {
	switch {
	case errors.Is(err, ErrUnknownOutcome):
		return lease.Pending
	case errors.Is(err, ErrExpired):
		return lease.Late
	}
	return lease.Settled
}

// NotLeaderError indicates that another node is the leader. The command was not applied.
type NotLeaderError struct {
	// Leader is the current leader, with its advertised addresses.
	Leader system.Member
}

func (e *NotLeaderError) Error() string { return "not the leader; " + e.Leader.ID + " is" }

// RefusedError rejects a membership or administrative request, which had no effect. Reason is shown
// to the operator. Final indicates that retrying cannot help.
type RefusedError struct {
	Reason string
	Final  bool
	// Learner is set if a join request is refused by a learner that is itself waiting to join.
	Learner bool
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
