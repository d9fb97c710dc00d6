// Package routed serves the operations, such as @as and @watch, that another node's router sends between its client's
// commands; see router/DESIGN.md. It holds the state that only a routed session has. The session itself dispatches the
// commands as usual, and owns the connection and the transaction.
package routed

import (
	"cmp"
	"context"
	"strconv"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/clients"
	"github.com/raftkv/raftkv/server/internal/pipeline"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/internal/router"
)

const errMalformed resp.Error = "ERR malformed operation from a router"

// Cluster is this node's Raft group.
type Cluster interface {
	route.LeaderSource
	FollowerBarrier(ctx context.Context) (now int64, err error)
	Publish(ctx context.Context, ms []api.Message) error
	Listen(ctx context.Context, k api.SubscriptionKind)
}

// Node is what all routed sessions of a server share.
type Node struct {
	Machine *fsm.Machine
	Catalog *catalog.Commands
	Cluster Cluster
	Source  *router.Source
	// SendNotifications delivers the keyspace notifications that are queued.
	SendNotifications func() (more bool)
}

// Session is the session that a Peer belongs to.
type Session interface {
	Context() context.Context
	Kill()
	SetProto(proto int)
	Multi() error
	// SyncUsers brings the node's users up to date, and reports whether it has waited for that.
	SyncUsers() bool
	// SendNow writes the reply in progress to the connection.
	SendNow()
}

// A Peer is the router at the other end of a session. Only the session's goroutine may use it, unless a method says
// otherwise.
type Peer struct {
	*Node
	Session  Session
	Info     *clients.Client
	Identity *auth.Identity
	Route    *route.Route
	Batch    *pipeline.Batch
	Out      *conn.Writer

	caller   router.Caller
	loggedIn bool            // Identity.Assume has accepted caller.Login
	timeout  int64           // if positive, the milliseconds for which the next command may block
	watches  []api.Watch     // of the open transaction
	feed     router.FeedKind // empty unless the session is a feed
	// relaysMessages is set if the session is a feed of messages. router.MessageSource then limits the output of each
	// subscription, in place of the output limits.
	relaysMessages atomic.Bool
}

// Set runs args if it is an operation that has no reply, and reports in ok whether it is. The caller must end the
// session on an error. txn is the open transaction, or nil.
func (p *Peer) Set(args [][]byte, txn *pipeline.Transaction) (ok bool, err error) {
	switch string(args[0]) {
	case router.OpAs:
		err = p.setCaller(args)
	case router.OpFor:
		p.timeout, err = strconv.ParseInt(string(args[len(args)-1]), 10, 64)
	case router.OpMulti:
		if p.watches, err = router.DecodeWatches(args[1:]); err == nil {
			err = p.Session.Multi()
		}
	case router.OpNext:
		err = setNext(txn, args)
	case router.OpFeed:
		err = p.startFeed(args)
	case router.OpFilter:
		err = p.Source.Messages.Filter(follower{p}, args)
		p.Source.Messages.Sync(p.Session.Context())
	case router.OpStay:
		p.Source.Stay(follower{p})
	default:
		return false, nil
	}
	return true, err
}

// TakeWatches returns the watched keys of the open transaction, for its EXEC.
func (p *Peer) TakeWatches() (watches []api.Watch) {
	watches, p.watches = p.watches, nil
	return watches
}

// BlockTimeout takes a command's own timeout and whether the command blocks, and returns the values to use. The time
// that the router has sent with OpFor replaces the timeout, and Caller.NoBlock prevents blocking.
func (p *Peer) BlockTimeout(ms int64, blocks bool) (int64, bool) {
	return cmp.Or(p.timeout, ms), blocks && !p.caller.NoBlock
}

// EndCommand clears the timeout from OpFor, which applies to only one command.
func (p *Peer) EndCommand() { p.timeout = 0 }

// NoWait reports whether a blocking command that has no data must be refused with router.ErrMustBlock.
func (p *Peer) NoWait() bool { return p.caller.NoWait }

func (p *Peer) setCaller(args [][]byte) error {
	c, err := router.DecodeCaller(args)
	if err != nil || c.DB < 0 || c.DB >= fsm.MaxDatabases || c.Proto != 2 && c.Proto != 3 || c.Level.Kind > api.Unbounded {
		return errMalformed
	}
	if !p.loggedIn || c.Login != p.caller.Login || c.Level != p.caller.Level {
		p.Batch.Flush() // a batch has one user and one level
	}
	if id := p.Identity; !p.loggedIn || c.Login != p.caller.Login {
		p.loggedIn = id.Assume(c.Login) || p.Session.SyncUsers() && id.Assume(c.Login) // the user may be new
	}
	p.caller, p.Batch.ReportsReads = c, c.ReportsReads
	p.Batch.Routed, p.Batch.RoutedAge = true, c.Age
	p.Info.SetName(c.Name)
	p.Info.DB.Store(int32(c.DB))
	p.Info.NoTouch.Store(c.NoTouch)
	p.Session.SetProto(c.Proto)
	p.Route.SetLevel(c.Level)
	return nil
}

func setNext(txn *pipeline.Transaction, args [][]byte) error {
	if len(args) != 3 || txn == nil {
		return errMalformed
	}
	db, dbErr := strconv.Atoi(string(args[1]))
	proto, protoErr := strconv.Atoi(string(args[2]))
	if dbErr != nil || protoErr != nil || db < 0 || db >= fsm.MaxDatabases || proto < 0 || proto > 3 {
		return errMalformed
	}
	txn.NextDB, txn.NextProto = db, proto
	return nil
}
