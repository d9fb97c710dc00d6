package api

import (
	"context"

	"github.com/raftkv/raftkv/fsm/system"
)

// Membership is a node's relation to its cluster.
type Membership uint8

// The kinds of membership.
const (
	IsMember     Membership = iota
	IsStandalone            // uninitialized and serving alone; it may still be invited
	IsJoining               // asked or invited to join since the process started; it may have caught up by now
	IsRemoved
	IsRetired // see Retired
)

// Divergence is how a node differs from its cluster.
type Divergence uint8

// The kinds of divergence.
const (
	NotDiverged   Divergence = iota
	StateDiverged            // its keys are wrong, but it still applies the cluster's log
	LogForked                // it holds another history, and receives no more entries
)

// The errors with which a node refuses a client because of its Divergence.
var (
	ErrDiverged error = &SlotDownError{"This node's state differs from the others'; connect to another node"}
	ErrForked   error = &SlotDownError{"This node holds another history than its cluster; connect to another node, and see raftkv help two-histories"}
)

// ErrAuthorChanged refuses a request whose user has changed since another node authorized the request.
var ErrAuthorChanged = Refusef("your user was changed or deleted meanwhile; nothing was done")

type (
	authorKey     struct{}
	loginCheckKey struct{}
)

// WithAuthor returns a context for a client's request to change the cluster. The leader that commits the change
// refuses it unless the user still matches the stamp.
func WithAuthor(ctx context.Context, user system.Stamp) context.Context {
	return context.WithValue(ctx, authorKey{}, &user)
}

// OnBehalfOf is like WithAuthor for the author that a request from another node names, which may be nil.
func OnBehalfOf(ctx context.Context, author *system.Stamp) context.Context {
	return context.WithValue(ctx, authorKey{}, author)
}

// AuthorOf returns the stamp that WithAuthor has set, or nil.
func AuthorOf(ctx context.Context) *system.Stamp {
	author, _ := ctx.Value(authorKey{}).(*system.Stamp)
	return author
}

// CheckAuthor returns an error if a request has an author that a leader with these users must refuse. requiresLogin
// reports whether the leader's configuration gives the default user a password.
func CheckAuthor(users *system.Users, requiresLogin bool, author *system.Stamp) error {
	switch {
	case author == nil:
	case !users.Matches(*author):
		return ErrAuthorChanged
	case author.Anonymous && requiresLogin:
		return Refusef("the leader requires a password, but this node was started without one; send the command to the leader")
	}
	return nil
}

// WithLoginCheck returns a context for an HTTP request. valid reports whether the request's credentials still hold,
// and is called again if the node's users change while the request runs.
func WithLoginCheck(ctx context.Context, valid func() bool) context.Context {
	return context.WithValue(ctx, loginCheckKey{}, valid)
}

// LoginCheck returns the function that WithLoginCheck has set, or one that returns true.
func LoginCheck(ctx context.Context) (valid func() bool) {
	if valid, ok := ctx.Value(loginCheckKey{}).(func() bool); ok {
		return valid
	}
	return func() bool { return true }
}
