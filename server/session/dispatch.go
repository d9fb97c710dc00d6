package session

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/internal/block"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/observe/auditlog"
	"github.com/raftkv/raftkv/server/users"
)

const (
	// errMonitorKeyspace and errDebugDenied are Redis's texts. Redis treats a monitor as a replica.
	errMonitorKeyspace resp.Error = "ERR Replica can't interact with the keyspace"
	errDebugDenied     resp.Error = "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you can run it from a local connection, " +
		"otherwise you need to set this option in the configuration file, and then restart the server."

	errNotARead resp.Error = "ERR only a command that reads keys has a level of reading"
)

// dispatch looks up and authorizes one command. It then queues the command in the open transaction,
// runs it as a session command, or adds it to the batch.
func (s *Session) dispatch(args [][]byte) {
	if renames := s.shared.Catalog.Renames; renames != nil && !s.Trusted() {
		declared, err := renames.Resolve(args)
		if err != nil {
			s.args = args
			s.reject(nil, err)
			return
		}
		args = declared
	}
	s.dispatchDeclared(args)
}

// dispatchDeclared is dispatch after rename-command has been applied.
func (s *Session) dispatchDeclared(args [][]byte) {
	s.args = args
	s.shared.Sleep.Wait(s.ctx, s.shared.Stopping)
	if s.nc != nil && looksLikeHTTP(args[0]) {
		// Close without a reply before any more input runs, like Redis's securityWarningCommand.
		s.closing = true
		s.shared.warnCrossProtocol(s.Addr())
		return
	}
	if !s.RefreshUser() {
		s.closing = true // without a reply, as in Redis
		return
	}
	var decl *spec.Command
	cmd, isSession, err := s.shared.commands.find(args)
	if !isSession {
		if decl, err = s.shared.Machine.Lookup(args); err != nil {
			if err = s.lookupLatest(args); err == nil {
				s.dispatchDeclared(args) // start over: the users may have changed
				return
			}
		}
	} else if cmd != nil {
		decl = &cmd.Command
	}
	if err == nil {
		if s.nc != nil && s.LastCommand.Load() != decl {
			s.LastCommand.Store(decl)
		}
		if s.HasCertificateOffer() && !s.retryCertificate(decl) {
			return
		}
		err = s.authorize(decl, cmd)
	} else if s.nc != nil {
		s.LastCommand.Store(s.shared.Catalog.Find(args))
	}
	if err == nil && s.mustAwaitLoading(decl) {
		if err = s.awaitLoading(decl); err == nil {
			s.dispatchDeclared(args) // start over: the users may have changed
			return
		}
	}
	if t := s.UserTable(); err == nil && (t.Standing() != users.Serving || !s.homeChecked && t.IsCopy()) && !s.checkStanding(decl) {
		return
	}
	if err == nil && s.activePause(decl) != nil {
		if s.batch.Failure = s.awaitUnpause(decl); s.batch.Failure != nil {
			s.closing = true
			return
		}
		s.dispatchDeclared(args) // start over: the users may have changed
		return
	}
	if err == nil && cmd == nil && decl.Group == spec.Search {
		err = s.prepareIndexCommand(decl)
	}
	if err == nil && cmd == nil && (s.ShardState() != nil || guard.RunsAtHome(decl)) {
		cmd, err = s.involveHome(decl)
	}
	if err == nil && visitsEachGroup(decl) && s.ChecksSlots() && s.shared.Groups != nil {
		s.shared.Groups.HoldMoves(holdKind(decl))
	}
	switch {
	case err != nil:
		s.reject(decl, err)
	case s.txn != nil && (cmd == nil || !cmd.Immediate):
		s.enqueue(args, decl, cmd)
	case cmd != nil:
		s.runCommand(cmd, args)
	case decl.Flags&spec.Blocking != 0 && s.nc != nil: // HTTP requests never block
		s.addBlocking(args, decl)
	default:
		s.add(args, decl)
	}
	// As in Redis, CLIENT CACHING survives other CLIENT commands and lasts through a transaction.
	if s.Caching() && s.txn == nil && (decl == nil || decl.Container != "CLIENT") {
		s.SetCaching(false)
	}
}

// lookupLatest repeats a failed lookup. A node that lags or replays its log may not have applied a finalized upgrade,
// and a client takes an unknown command for a permanent error, so the node catches up first.
func (s *Session) lookupLatest(args [][]byte) (err error) {
	if s.shared.Machine.NeedsUpgrade(args) && !s.NeedsPassword() {
		if errors.Is(s.batch.Refusal, api.ErrNoLeader) { // a pipeline waits for a leader only once
			return api.ErrNoLeader
		}
		s.Block(func(ctx context.Context) { _, err = s.shared.Replicator.FollowerBarrier(ctx) })
		if err != nil {
			s.batch.Refusal = err
			return err
		}
	}
	_, err = s.shared.Machine.Lookup(args)
	return err
}

// authorize returns an error if the session's state or its user's permissions forbid the current
// command. cmd is nil for a data command.
func (s *Session) authorize(decl *spec.Command, cmd *Command) error {
	switch {
	case s.NeedsPassword() && decl.Flags&spec.NoAuth == 0:
		s.auditMissingLogin(decl)
		return resp.ErrNoAuth
	case decl.Prefix != nil && decl.Prefix.Name == resp.Idempotent && s.nc != nil: // reserved for HTTP
		return resp.UnknownCommand(s.args)
	case decl.Flags&spec.Admin != 0 && decl.Name == "DEBUG" && !debugAllowed(s.shared.Debug, s.Addr()):
		s.shared.AuditLog.Denied(auditlog.Denial{User: s.Account().Name, Address: s.ClientAddress(), Reason: "command", Object: "debug", Context: "toplevel"})
		return errDebugDenied
	case s.txn != nil && decl.Flags&spec.NoMulti != 0 && (cmd == nil || !cmd.Immediate):
		return resp.ErrNoMultiCommand
	}
	var err error
	if a := s.Account(); !a.All() && a.Check(decl, s.args).Reason != acl.Allowed {
		if s.SyncUsers() { // another node may have just granted the permission
			err = s.Reauthorize(decl, s.args)
		} else {
			err = s.Authorize(decl, s.args)
		}
	}
	switch {
	case err == nil && decl.Kind != spec.Session && s.Monitoring.Load():
		return errMonitorKeyspace
	case err == nil && s.Subscribed() && s.Proto() == 2 && !allowedWhileSubscribed(decl):
		return resp.Error("ERR Can't execute '" + decl.FullName() + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	case s.txn == nil, err != nil && !auth.IsPatternDenial(err): // Redis reports a denied SORT BY or GET option only at EXEC
		return err
	case cmd != nil && cmd.EndsMulti:
		return nil
	}
	return s.batch.AdmitQueued(s.txn, s.args)
}

// add hands a data command to the batch and reports whether it was admitted.
func (s *Session) add(args [][]byte, decl *spec.Command) bool {
	if err := s.batch.Add(args, decl, s.replyMode != ReplyOn); err != nil {
		s.reject(decl, err)
		return false
	}
	s.consumeSkip()
	return true
}

// addBlocking is like add, for a command that may block. Such a command runs in a batch of its own,
// after the earlier commands have been answered.
func (s *Session) addBlocking(args [][]byte, decl *spec.Command) {
	ms, blocks := s.shared.Machine.BlockTimeout(args)
	if !blocks {
		s.add(args, decl)
		return
	}
	s.batch.Flush()
	s.args = cloneArgs(args) // so that the input buffer can be freed during the wait
	if s.index == len(s.frames)-1 && !s.wrapped {
		s.pipelineMemory.Set(commandOverhead + argumentOverhead*len(args) + len(s.frames[s.index].Raw))
		s.frames = nil
		s.published.reset()
		s.in.ReleaseBuffer()
	}
	if s.add(s.args, decl) {
		s.batch.FlushBlocking(block.Timeout(ms))
	}
}

// runCommand runs a session command, after the batched commands unless it is independent of them.
func (s *Session) runCommand(cmd *Command, args [][]byte) {
	start := s.shared.Now()
	if !cmd.Early || cmd.Late != nil && cmd.Late(args) || s.shared.monitors.Active() {
		s.batch.Flush()
	}
	s.waiter.Waited = 0
	shown := s.shared.monitors.Active() && (cmd.Name == "WAIT" || cmd.Name == "WAITAOF")
	if shown { // Redis shows a command before it blocks
		s.batch.FeedMonitors(s.db(), &cmd.Command, args)
	}
	var err error
	if !cmd.Deferred {
		s.reply(func(w *resp.Writer) error {
			err = cmd.Run(s, args, w)
			return err
		})
	} else if err = cmd.Run(s, args, nil); err != nil {
		s.replyError(err)
	}
	s.record(cmd, args, s.shared.Now().Sub(start)-s.waiter.Waited, err)
	if s.shared.monitors.Active() && !shown && (!cmd.Deferred || err != nil) { // the batch sends a successful EXEC to the monitors
		s.batch.FeedMonitors(s.db(), &cmd.Command, args)
	}
}

// record updates the statistics and the slow log for a session command that has run.
func (s *Session) record(cmd *Command, args [][]byte, took time.Duration, err error) {
	s.auditRequest(&cmd.Command, args, err)
	s.shared.recorder.Call(&cmd.Command, took, err != nil)
	s.shared.recorder.ObserveLatency(&cmd.Command, took)
	s.shared.recorder.LogIfSlow(&s.Client, args, took)
}

// ReadAt runs one read command at level l instead of the session's level. The batch writes the reply.
func (s *Session) ReadAt(l api.Level, args [][]byte) error {
	if decl := s.shared.Catalog.Find(args); decl != nil && decl.Kind != spec.Read && !catalog.IsReadOnlyScript(decl) {
		return errNotARead
	}
	defer s.SetLevel(s.Level())
	s.SetLevel(l)
	s.wrapped = true
	defer func() { s.wrapped = false }()
	if s.dispatch(args); !s.batch.Parked() { // a parked command has already been flushed
		s.batch.Flush()
	}
	return nil
}

// reply calls write to produce a reply, and places the reply after those of the batched commands.
func (s *Session) reply(write func(w *resp.Writer) error) {
	silent := s.replyMode != ReplyOn
	s.consumeSkip()
	w := s.batch.ReplyWriter()
	mark := w.Mark()
	s.flushed = false
	err := write(w)
	if s.flushed {
		mark = 0
	}
	if err != nil {
		w.Truncate(mark)
		s.batch.WriteError(w, s.WireError(err, nil))
	}
	if !s.forceReply && (silent || s.replyMode == ReplyOff) {
		w.Truncate(mark)
	}
	s.forceReply = false
	if s.pushesAfterReply {
		s.pushesAfterReply = false
		s.out.MovePushes(w)
	}
	s.batch.AddReply(w, mark)
}

func (s *Session) replyError(err error) { s.reply(func(*resp.Writer) error { return err }) }

// consumeSkip ends CLIENT REPLY SKIP, which covers one command.
func (s *Session) consumeSkip() {
	if s.replyMode == ReplySkip {
		s.replyMode = ReplyOn
	}
}

// reject answers a command that did not run. Like Redis's rejectCommand, it marks an open
// transaction as failed, and discards the transaction if the command is EXEC.
func (s *Session) reject(decl *spec.Command, err error) {
	s.markDirty()
	if decl == nil {
		s.shared.recorder.Rejected(s.shared.Catalog.Find(s.args))
	} else {
		s.shared.recorder.Rejected(decl)
	}
	if decl != nil && decl.Name == "EXEC" {
		if s.txn != nil {
			s.endTransaction()
		}
		err = resp.ExecAbort(err)
	}
	s.replyError(err)
}

// visitsEachGroup reports whether clients send a command to every master in turn, to cover all keys.
func visitsEachGroup(decl *spec.Command) bool {
	return len(decl.Keys) == 0 && (decl.Name == "SCAN" || decl.Name == "KEYS" || decl.Name == "DBSIZE" || decl.IsFlush())
}

func holdKind(decl *spec.Command) api.HoldKind {
	if decl.Name == "DBSIZE" {
		return api.CountHold
	}
	return api.ScanHold
}

// debugAllowed reports whether enable-debug-command lets the client at addr run DEBUG.
func debugAllowed(setting, addr string) bool {
	return setting == "yes" || setting == "local" && conn.IsLocal(addr)
}

// looksLikeHTTP reports whether a command name is part of an HTTP request. A web page or proxy can
// be tricked into sending one with Redis commands in its body.
func looksLikeHTTP(name []byte) bool {
	switch len(name) {
	case len("POST"), len("HOST:"):
		return strings.EqualFold(string(name), "POST") || strings.EqualFold(string(name), "HOST:")
	}
	return false
}

// isSentinelCommand reports whether the Sentinel port dispatches the named command.
func isSentinelCommand(name []byte) bool {
	switch spec.Upper(name) {
	case "ACL", "AUTH", "CLIENT", "COMMAND", "HELLO", "INFO", "PING", "PSUBSCRIBE", "PUNSUBSCRIBE",
		"QUIT", "ROLE", "SENTINEL", "SHUTDOWN", "SUBSCRIBE", "UNSUBSCRIBE":
		return true
	}
	return looksLikeHTTP(name) // dispatch closes the connection
}

// allowedWhileSubscribed reports whether a RESP2 subscriber may run a command. The replies to these
// commands have the same shape as messages.
func allowedWhileSubscribed(decl *spec.Command) bool {
	switch decl.Name {
	case "SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE", "PING", "QUIT", "RESET":
		return decl.Container == ""
	}
	return false
}

// cloneArgs copies args into a single backing array.
func cloneArgs(args [][]byte) [][]byte {
	return copyArgs(make([][]byte, 0, len(args)), make([]byte, 0, argBytes(args)), args)
}

func argBytes(args [][]byte) (n int) {
	for _, a := range args {
		n += len(a)
	}
	return n
}

// copyArgs appends copies of args to clones, and stores their bytes in flat.
func copyArgs(clones [][]byte, flat []byte, args [][]byte) [][]byte {
	for _, a := range args {
		flat = append(flat, a...)
		clones = append(clones, slices.Clip(flat[len(flat)-len(a):]))
	}
	return clones
}
