package transport

import (
	"errors"
	"fmt"
)

var (
	// ErrNotSent is matched by every error that guarantees no handler ran.
	ErrNotSent = errors.New("request not sent")
	// ErrUnknownPeer means Config.Resolve has no address for the node.
	ErrUnknownPeer = errors.New("no address known")
	// ErrSelf means the call is addressed to this node.
	ErrSelf = errors.New("a node cannot call itself")
	// ErrConnLost means the connection closed or timed out before the response arrived.
	ErrConnLost = errors.New("connection lost")
	// ErrTooLarge means a message exceeds its size limit.
	ErrTooLarge = errors.New("message too large")
	// ErrNoMemory means that the handler has run, but Config.Fits has refused its response.
	ErrNoMemory = errors.New("this node has no memory for the response")
	// ErrBusy means either side has too many calls or bytes pending on the connection.
	ErrBusy = errors.New("too many pending calls")
	// ErrUnknownKind means the peer has no handler for the Kind.
	ErrUnknownKind = errors.New("no handler for this kind of call")
	// ErrMembersOnly means the Kind is not open to non-members.
	ErrMembersOnly = errors.New("only members may make this call")
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("transport closed")
)

// RemoteError is an error returned by the peer's handler.
type RemoteError struct{ Text string }

func (e *RemoteError) Error() string { return e.Text }

// Refusal is the reason a handshake failed. The values are part of the wire format.
type Refusal uint8

// Reasons for refusing a handshake.
const (
	RefusedVersion    Refusal = iota + 1 // different protocol versions
	RefusedCluster                       // different clusters
	RefusedReceiver                      // a different node answers at the address
	RefusedSender                        // the sender's ID is invalid or equals the receiver's
	RefusedGroup                         // unknown Raft group
	RefusedRaft                          // Raft is not running on the peer
	RefusedStream                        // unknown stream type
	RefusedFull                          // too many connections
	RefusedForeign                       // the address is not a RaftKV Raft port
	RefusedDir                           // right node ID, wrong data directory
	RefusedNoTLS                         // the peer uses TLS but this node does not
	RefusedTLS                           // this node uses TLS but the peer does not
	RefusedName                          // one side presented another node's certificate
	RefusedPeerCert                      // this node rejects the peer's certificate; not sent on the wire
	RefusedOwnCert                       // the peer rejects this node's certificate; not sent on the wire
	RefusedInstance                      // one of the two processes is not admitted
	RefusedLogin                         // the client has proved neither the cluster secret nor an administrator's password
	RefusedLoginEmpty                    // the same from a node that has no data
	RefusedUnsure                        // the same from a node that does not know yet whether its cluster needs a login
	RefusedSecret                        // the client has not proved the cluster secret
	RefusedUnproved                      // the server has not proved enough; not sent on the wire
	RefusedPlaintext                     // the server cannot encrypt; not sent on the wire
)

// HandshakeError describes a handshake that failed on an established connection. It is always
// wrapped so that it matches ErrNotSent.
type HandshakeError struct {
	Addr   string // address dialed
	WantID string // expected node ID; "" for any
	Reason Refusal
	Peer   Peer     // the peer's identity, if it sent one
	Self   Identity // the identity this node sent
	Cause  error    // underlying TLS error, if any
}

func (e *HandshakeError) Error() string {
	switch e.Reason {
	case RefusedVersion:
		return fmt.Sprintf("%s speaks another version of the node-to-node protocol than %d", e.Addr, protocolVersion)
	case RefusedCluster:
		return fmt.Sprintf("%s is node %s of cluster %q, not of %q", e.Addr, e.Peer.ID, e.Peer.Cluster, e.Self.Cluster)
	case RefusedReceiver:
		return fmt.Sprintf("%s is node %s, not %s", e.Addr, e.Peer.ID, e.WantID)
	case RefusedSender:
		return fmt.Sprintf("%s (node %s) does not accept %q as the id of another node", e.Addr, e.Peer.ID, e.Self.ID)
	case RefusedGroup:
		return fmt.Sprintf("%s (node %s) has no such Raft group", e.Addr, e.Peer.ID)
	case RefusedRaft:
		return fmt.Sprintf("%s (node %s) does not accept Raft traffic now", e.Addr, e.Peer.ID)
	case RefusedStream:
		return fmt.Sprintf("%s (node %s) does not know this kind of stream", e.Addr, e.Peer.ID)
	case RefusedFull:
		return fmt.Sprintf("%s (node %s) has too many connections", e.Addr, e.Peer.ID)
	case RefusedDir:
		return fmt.Sprintf("%s (node %s) or this node (%s) uses an id that belongs to another data directory", e.Addr, e.Peer.ID, e.Self.ID)
	case RefusedNoTLS:
		return e.Addr + " uses TLS between nodes, but this node does not: start this node with --tls-cert-file, --tls-key-file and --tls-ca-cert-file"
	case RefusedTLS:
		return e.Addr + " does not use TLS between nodes, but this node does: start that one with --tls-cert-file, --tls-key-file and --tls-ca-cert-file too"
	case RefusedName:
		return fmt.Sprintf("%s (node %s) or this node (%s) shows the certificate of another node", e.Addr, e.Peer.ID, e.Self.ID)
	case RefusedPeerCert:
		return fmt.Sprintf("the certificate of %s is not accepted: %v", e.Addr, e.Cause)
	case RefusedOwnCert:
		return fmt.Sprintf("%s does not accept this node's certificate: %v", e.Addr, e.Cause)
	case RefusedInstance:
		return fmt.Sprintf("%s (node %s) or this process (node %s) is not yet known to be the only process of its node", e.Addr, e.Peer.ID, e.Self.ID)
	case RefusedLogin, RefusedLoginEmpty:
		return e.Addr + " requires a login: the node that joins needs the cluster's current password, or that of another user who may run RAFT.JOIN, in --requirepass or --join-password; see raftkv help security"
	case RefusedUnsure:
		return e.Addr + " does not know its cluster's users yet"
	case RefusedSecret:
		return e.Addr + " and this node do not have the same cluster secret: one belongs to another cluster, was removed, or was restored from a copy that is older than the secret; see raftkv help security"
	case RefusedUnproved:
		return e.Addr + " has not proved that it knows this node's password or cluster secret: it has another password or none, or runs an older binary; see raftkv help security"
	case RefusedPlaintext:
		return e.Addr + " runs an older binary, which cannot receive the cluster secret: start it with the version that the members run"
	case RefusedForeign:
		return fmt.Sprintf("%s is not the Raft address of a RaftKV node", e.Addr)
	}
	return fmt.Sprintf("%s (node %s) refused the connection (%d)", e.Addr, e.Peer.ID, e.Reason)
}

// Unwrap returns the underlying TLS error, if any.
func (e *HandshakeError) Unwrap() error { return e.Cause }

// notSent makes an error match ErrNotSent without changing its text.
type notSent struct{ err error }

func (e notSent) Error() string   { return e.err.Error() }
func (e notSent) Unwrap() []error { return []error{ErrNotSent, e.err} }
