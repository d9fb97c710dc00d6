package secret

import (
	"context"
	"crypto/sha256"
)

// A Hash is the SHA-256 hash of a password or a join token, as the cluster stores it.
type Hash = [sha256.Size]byte

// Kind is what a peer has proved. The values are part of the wire format.
type Kind uint8

// The kinds of proof.
const (
	Nothing       Kind = iota
	ClusterSecret      // a Secret
	Password           // an administrator's password
	Token              // a join token
	// KnowsHash proves only the hash of a password or token. A cluster shows that to a new node, which knows the
	// password. It opens no node that has data, because every former member's disk holds the hashes.
	KnowsHash
)

// A Proof records what a peer has proved.
type Proof struct {
	Kind Kind
	Key  Hash // the key of the secret, or the hash of the password or token
}

// Logins describes who may administer a cluster, according to the users that a node has.
type Logins struct {
	// Open is set if a client may add a node without logging in.
	Open bool
	// Admins returns the hashes of the passwords with which a client may add a node, the default user's first. It may
	// be nil. It is a function because a cluster can have many users, and members do not need it to connect.
	Admins func() []Hash
	// Unsure is set if the node does not know its cluster's users yet.
	Unsure bool
}

func (l *Logins) admins() []Hash {
	if l.Admins == nil {
		return nil
	}
	return l.Admins()
}

// Access is what a node accepts from its peers, and what it can prove to them.
type Access struct {
	Set
	Logins
	// Empty is set while the node or its group waits to become part of a cluster, and has no data.
	Empty bool
	// JoinPassword and Token are what the operator has given the node to join a cluster with, or "".
	JoinPassword, Token string
	// Passwords lists the users' passwords in the node's configuration. The node proves those that Admins lists.
	Passwords []string
}

// Closed reports whether a peer needs a proof even to introduce itself.
func (a *Access) Closed() bool {
	return a.Required && (!a.Open || a.Unsure && !a.Empty)
}

// Encrypts reports whether all the node's connections must be encrypted.
func (a *Access) Encrypts() bool { return a.Required && !a.Open }

// DialOptions change the handshake of a call. Such a call has a connection of its own.
type DialOptions struct {
	// Outsider lets the call reach a node that need not belong to the cluster, and need not prove anything. The
	// caller's authority must come from elsewhere, such as an administrator who has named the address.
	Outsider bool
	// Private encrypts the call. It fails if the peer cannot encrypt.
	Private bool
	// Token is a join token that the peer has presented. The peer may know the cluster by nothing else.
	Token string
}

type dialKey struct{}

// WithOptions returns a context whose calls between nodes have the options that change sets, besides those of ctx.
func WithOptions(ctx context.Context, change func(*DialOptions)) context.Context {
	o := OptionsOf(ctx)
	change(&o)
	return context.WithValue(ctx, dialKey{}, o)
}

// ToOutsider returns a context with DialOptions.Outsider.
func ToOutsider(ctx context.Context) context.Context {
	return WithOptions(ctx, func(o *DialOptions) { o.Outsider = true })
}

// Private returns a context with DialOptions.Private. Every call that carries a Secret needs it.
func Private(ctx context.Context) context.Context {
	return WithOptions(ctx, func(o *DialOptions) { o.Private = true })
}

// OptionsOf returns the options of ctx.
func OptionsOf(ctx context.Context) DialOptions {
	o, _ := ctx.Value(dialKey{}).(DialOptions)
	return o
}
