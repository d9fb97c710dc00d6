package session

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/listener"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/internal/router"
	"github.com/raftkv/raftkv/server/internal/tunnel"
	"github.com/raftkv/raftkv/server/settings"
)

// This file implements routed sessions, which run the commands that a router sends for one of its clients. They are
// ordinary sessions, apart from the operations in router's protocol and these rules:
//
//   - A refusal lasts for the rest of the session, so that no command overtakes a refused one.
//   - The session ends with router.Goodbye, unless it is killed.
//   - They are not listed or counted as clients, but their buffers are.

const errMalformedOp resp.Error = "ERR malformed operation from a router"

// routedState is what only a routed session has.
type routedState struct {
	caller   router.Caller
	loggedIn bool            // caller.Login was assumed
	timeout  int64           // if positive, the milliseconds for which the next command may block
	watches  []api.Watch     // of the open transaction
	feed     router.FeedKind // empty unless the session is a feed
	// relaysMessages is set in a feed of messages. router.MessageSource limits its output, by subscription.
	relaysMessages atomic.Bool
}

// messageFollower is the session of a feed of messages, as router.MessageSource sees it.
type messageFollower struct{ *Session }

func (f messageFollower) Backlog() int {
	replies, messages := f.out.Pending()
	return replies + messages
}

func (f messageFollower) Abort() { go f.Kill() }

// noOutputLimits must not be modified.
var noOutputLimits settings.OutputLimits

// ConnectRouted is like Connect, for a connection from a router.
func (sh *Shared) ConnectRouted(c *tunnel.Conn, replies io.Writer, onEnd func()) listener.Client {
	s := newSession(sh, Port{Mode: Standalone, Routed: true}, c)
	s.out.SendRepliesTo(replies)
	s.member.Join(&sh.routedCensus, s)
	s.routed, s.batch.Recorder = new(routedState), &sh.routedRecorder
	s.out.SetLimits(func() *settings.OutputLimits {
		if s.routed.relaysMessages.Load() {
			return &noOutputLimits
		}
		return sh.Settings.Output.Load()
	})
	sh.Routed.Add(s)
	sh.source.SetOrigin(s.ID(), c.Origin.ID)
	return &socketClient{session: s, onEnd: onEnd}
}

// readerConfigFor returns the configuration for reading from nc. A loopback connection serves a client of this node,
// so at shutdown it lasts until that client has finished its pipeline.
func (sh *Shared) readerConfigFor(nc net.Conn) *conn.ReaderConfig {
	if c, ok := nc.(*tunnel.Conn); ok && c.Local() {
		cfg := sh.readerConfig
		cfg.Stopping = sh.Aborted
		return &cfg
	}
	return &sh.readerConfig
}

// endRouted is the first step of end for a routed session.
func (s *Session) endRouted() {
	if s.ctx.Err() == nil {
		s.out.Replies.Raw([]byte(router.Goodbye))
		_ = s.out.Flush()
	}
	s.shared.source.Leave(s.follower())
	s.shared.source.ForgetOrigin(s.ID())
	s.shared.Routed.Remove(s)
	s.member.Leave()
}

// dispatchRouted takes the place of dispatch. The router has applied rename-command.
func (s *Session) dispatchRouted(args [][]byte) {
	switch {
	case len(args[0]) > 0 && args[0][0] == router.OpPrefix:
		s.args = args
		s.runOperation(args)
	case s.txn != nil:
		s.queueRouted(args)
	default:
		s.dispatchDeclared(args)
		s.routed.timeout = 0
	}
}

// refuseDiscarded answers the request that a discarded frame belongs to. The frame may have been any part of it, so the
// session ends.
func (s *Session) refuseDiscarded(f *request.Frame) {
	if s.closing = true; f.TooLarge {
		s.replyError(route.TooLarge(s.shared.Settings.MaxCommand.Load()))
	} else {
		s.replyError(route.NoMemory(f.Oversized))
	}
}

func (s *Session) runOperation(args [][]byte) {
	if string(args[0]) == router.OpExec {
		s.watches.keys, s.routed.watches = s.routed.watches, nil
		s.dispatchDeclared([][]byte{[]byte("EXEC")})
		s.endTransaction() // even if EXEC was refused
		return
	}
	if set := routedSetters[string(args[0])]; set != nil {
		s.closing = s.closing || set(s, args) != nil
		return
	}
	s.batch.Flush()
	s.reply(func(w *resp.Writer) error {
		if query := routedQueries[string(args[0])]; query != nil {
			return query(s, args, w)
		}
		return errMalformedOp
	})
}

// routedSetters are the operations without a reply. An error ends the session.
var routedSetters = map[string]func(s *Session, args [][]byte) error{
	router.OpAs: (*Session).opAs, router.OpFor: (*Session).opFor, router.OpMulti: (*Session).opMulti,
	router.OpNext: (*Session).opNext, router.OpFeed: (*Session).opFeed, router.OpStay: (*Session).opStay,
	router.OpFilter: (*Session).opFilter,
}

var routedQueries = map[string]Handler{
	router.OpWatch: (*Session).opWatch, router.OpResolve: (*Session).opResolve, router.OpHeld: (*Session).opHeld,
	router.OpStats: (*Session).opStats, router.OpScript: (*Session).opScript, router.OpRole: (*Session).opRole,
	router.OpSync: (*Session).opSync,
}

func (s *Session) opAs(args [][]byte) error {
	c, err := router.DecodeCaller(args)
	if err != nil || c.DB < 0 || c.DB >= fsm.MaxDatabases || c.Proto != 2 && c.Proto != 3 || c.Level.Kind > api.Unbounded {
		return errMalformedOp
	}
	r := s.routed
	if !r.loggedIn || c.Login != r.caller.Login || c.Level != r.caller.Level {
		s.batch.Flush() // a batch has one user and one level
	}
	if !r.loggedIn || c.Login != r.caller.Login {
		r.loggedIn = s.Assume(c.Login) || s.SyncUsers() && s.Assume(c.Login) // the user may be new
	}
	r.caller = c
	s.SetName(c.Name)
	s.SetDB(c.DB)
	s.SetProto(c.Proto)
	s.SetLevel(c.Level)
	s.NoTouch.Store(c.NoTouch)
	return nil
}

func (s *Session) opFor(args [][]byte) (err error) {
	s.routed.timeout, err = strconv.ParseInt(string(args[len(args)-1]), 10, 64)
	return err
}

// blockTimeout adapts the timeout of a blocking command to what the client has left.
func (r *routedState) blockTimeout(ms int64, blocks bool) (int64, bool) {
	return cmp.Or(r.timeout, ms), blocks && !r.caller.NoBlock
}

func (s *Session) opMulti(args [][]byte) (err error) {
	if s.routed.watches, err = router.DecodeWatches(args[1:]); err != nil {
		return err
	}
	return s.Multi()
}

func (s *Session) opNext(args [][]byte) error {
	if len(args) != 3 || s.txn == nil {
		return errMalformedOp
	}
	db, dbErr := strconv.Atoi(string(args[1]))
	proto, protoErr := strconv.Atoi(string(args[2]))
	if dbErr != nil || protoErr != nil || db < 0 || db >= fsm.MaxDatabases || proto < 0 || proto > 3 {
		return errMalformedOp
	}
	s.txn.NextDB, s.txn.NextProto = db, proto
	return nil
}

// queueRouted queues a command without a reply. EXEC authorizes it, and waits if the node is not ready.
func (s *Session) queueRouted(args [][]byte) {
	s.replyMode = ReplyOff
	defer func() { s.replyMode = ReplyOn }()
	c, o := &call{args: args}, restart
	for o == restart {
		o = s.lookUp(c)
	}
	if o == proceed && s.route(c) == proceed {
		s.run(c)
	}
}

func (s *Session) opWatch(args [][]byte, w *resp.Writer) error {
	keys := args[1:]
	if len(keys) == 0 {
		return errMalformedOp
	}
	versions, err := s.versions(keys)
	if err != nil {
		return err
	}
	if err := s.reauthorizeLine(slices.Concat([][]byte{[]byte("WATCH")}, keys)); err != nil {
		return err
	}
	w.Array(len(keys))
	for _, version := range versions {
		w.BulkString(strconv.FormatUint(version, 10))
	}
	return nil
}

func (s *Session) opResolve(args [][]byte, w *resp.Writer) error {
	if len(args) < 2 {
		return errMalformedOp
	}
	decl, err := s.shared.Machine.Lookup(args[1:])
	if err != nil {
		return err
	}
	resolved, err := s.batch.Resolve(decl, args[1:])
	if err = cmp.Or(err, s.reauthorizeLine(args[1:])); err != nil {
		return err
	}
	w.Array(len(resolved))
	for _, a := range resolved {
		w.Bulk(a)
	}
	return nil
}

func (s *Session) opHeld(args [][]byte, w *resp.Writer) error {
	if len(args) < 2 {
		return errMalformedOp
	}
	slot, err := strconv.Atoi(string(args[1]))
	if err != nil || slot >= resp.Slots {
		return errMalformedOp
	}
	command, reply := args[2:], resp.NewWriter(2, nil)
	held, err := s.batch.ReadHeld(slot, func() (shard.Table, error) {
		if len(command) == 0 {
			reply.OK()
			return s.heldSlots(), nil
		}
		if err := s.reauthorizeLine(command); err != nil {
			return nil, err
		}
		return s.shared.Machine.ReadHeld(s.db(), command, reply)
	})
	if err == nil {
		router.WriteHeld(w, held)
		w.Raw(reply.Bytes())
	}
	return err
}

func (s *Session) heldSlots() shard.Table {
	if state := s.shared.Machine.Shards(); state == nil || state.Status == shard.Active {
		return state.Held()
	}
	return nil
}

// opStats reports the local state without a barrier, as INFO does.
func (s *Session) opStats(_ [][]byte, w *resp.Writer) error {
	held := s.heldSlots()
	databases, err := json.Marshal(slices.DeleteFunc(s.shared.Machine.Stats().Databases, func(db fsm.DBStats) bool { return db.Keys == 0 }))
	if !slices.Equal(held, s.heldSlots()) {
		held = nil // the router asks again
	}
	router.WriteHeld(w, held)
	w.Bulk(databases)
	return err
}

func (s *Session) opScript(args [][]byte, w *resp.Writer) error {
	const barrierTimeout = 500 * time.Millisecond
	ctx, cancel := context.WithTimeout(s.ctx, barrierTimeout)
	defer cancel()
	_, _ = s.shared.Replicator.FollowerBarrier(ctx) // without a leader, an older script is still found
	if text, ok := s.shared.Machine.ScriptText(args[len(args)-1]); ok {
		w.Bulk(text)
	} else {
		w.Null()
	}
	return nil
}

// opRole replies with the node's role. It sends the reply at once, because OpSync may follow and wait.
func (s *Session) opRole(_ [][]byte, w *resp.Writer) error {
	role := int64(router.RoleFollower)
	if s.shared.source.IsStopping() {
		role = router.RoleStopping
	} else if _, leads, _ := s.shared.Replicator.Leader(); leads {
		role = router.RoleLeader
	}
	w.Int(role)
	s.flushed = true
	_ = s.FlushOutput() // a write error ends the session at the end of the pipeline
	return nil
}

func (s *Session) opFeed(args [][]byte) error {
	kind := router.FeedKind(args[len(args)-1])
	if kind != router.Changes && kind != router.Messages {
		return errMalformedOp
	}
	s.routed.feed = kind
	if kind == router.Changes {
		s.shared.source.FollowChanges(s)
		return nil
	}
	s.routed.relaysMessages.Store(true)
	s.shared.source.FollowMessages(messageFollower{s}, string(args[1]) == router.Filtered)
	s.AwaitSubscribed(pubsub.Shard)
	s.shared.source.Messages.Sync(s.ctx)
	return nil
}

// follower returns the value by which router.Source knows the session.
func (s *Session) follower() router.Follower {
	if s.routed.feed == router.Messages {
		return messageFollower{s}
	}
	return s
}

func (s *Session) opFilter(args [][]byte) error {
	err := s.shared.source.Messages.Filter(s.follower(), args)
	s.shared.source.Messages.Sync(s.ctx)
	return err
}

func (s *Session) opStay([][]byte) error {
	s.shared.source.Stay(s.follower())
	return nil
}

// opSync replies after the events of all writes that were acknowledged before it. If it has an argument, it first
// publishes an empty message on that shard channel.
func (s *Session) opSync(args [][]byte, w *resp.Writer) (err error) {
	if len(args) > 1 {
		err = s.shared.Replicator.Publish(s.ctx, []api.Message{{Shard: true, Channel: args[1]}})
	}
	if err == nil {
		_, err = s.shared.Replicator.FollowerBarrier(s.ctx)
	}
	if err != nil {
		return err
	}
	if s.routed.feed == router.Messages {
		s.shared.Notify.Send()
	}
	s.out.MovePushes(w)
	w.OK()
	return nil
}
