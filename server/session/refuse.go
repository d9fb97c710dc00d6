package session

import (
	"net/netip"
	"strings"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// refuse says why a known command may not run: because of the session's state, or because
// its user lacks the permission.
func (s *Session) refuse(decl *spec.Command, cmd *Command) error {
	switch {
	case s.NeedsPassword() && decl.Flags&spec.NoAuth == 0:
		return resp.ErrNoAuth
	case s.onlyForHTTP(decl):
		return resp.UnknownCommand(s.current)
	case s.debugDenied(decl):
		return errDebugDenied
	case s.txn != nil && decl.Flags&spec.NoMulti != 0 && (cmd == nil || !cmd.Immediate):
		return resp.ErrNoMultiCommand
	}
	err := s.admitted(decl, s.current)
	if err == nil && decl.Kind != spec.Session && s.monitoring.Load() {
		return errMonitorReads
	}
	if err == nil && s.Subscribed() && s.Proto() == 2 && !whileSubscribed(decl) {
		return resp.Error("ERR Can't execute '" + decl.FullName() + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	}
	switch {
	case s.txn == nil:
		return err
	case err != nil && !isPatternDenial(err): // those are for EXEC to answer, as in Redis
		return err
	}
	return s.affordQueue(cmd)
}

// spoil makes EXEC abort the transaction that is being queued, because a command is missing.
func (s *Session) spoil() {
	if s.txn != nil {
		s.txn.dirty = true
	}
}

// reject answers a command that did not run. It spoils a transaction that is being queued,
// and a refused EXEC ends it. Source: redis/src/server.c:rejectCommand.
func (s *Session) reject(decl *spec.Command, err error) {
	s.spoil()
	s.rejected(decl)
	if decl != nil && decl.Name == "EXEC" {
		if s.txn != nil {
			s.endTransaction()
		}
		err = resp.ExecAbort(err)
	}
	s.respond(func(*resp.Writer) error { return err })
}

// execAbort is the answer to an EXEC that may not run.
// textOf is an error's text without its code word, as Redis quotes it.
func textOf(err error) string {
	text := err.Error()
	if len(text) > 4 && text[:4] == "ERR " {
		return text[4:]
	}
	return text
}

// errDebugDenied is Redis's text to the letter.
const errDebugDenied resp.Error = "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you can run it from a local connection, " +
	"otherwise you need to set this option in the configuration file, and then restart the server."

// debugDenied says whether enable-debug-command keeps a command from this client.
func (s *Session) debugDenied(decl *spec.Command) bool {
	if decl.Flags&spec.Admin == 0 || decl.Name != "DEBUG" || s.Debug == "yes" {
		return false
	}
	if s.Debug != "local" || s.conn == nil {
		return true
	}
	at, err := netip.ParseAddrPort(s.addr)
	return err != nil || !at.Addr().Unmap().IsLoopback()
}

// crossProtocol says whether a command is the beginning of an HTTP request. Then a web page
// or a fooled proxy is speaking, and the request's body may hold commands.
func crossProtocol(name []byte) bool {
	switch len(name) {
	case len("POST"), len("HOST:"):
		return strings.EqualFold(string(name), "POST") || strings.EqualFold(string(name), "HOST:")
	}
	return false
}

// abortCrossProtocol closes the connection without a reply, before more of its input runs,
// as Redis does (securityWarningCommand). It logs one warning a minute at most, so that an
// attacker cannot fill the log.
func (s *Session) abortCrossProtocol() {
	s.closing = true
	now, last := s.Now().UnixNano(), s.warned.Load()
	if last != 0 && now-last < int64(time.Minute) || !s.warned.CompareAndSwap(last, now) {
		return
	}
	s.Log.Warn("Possible SECURITY ATTACK detected. It looks like somebody is sending POST or Host: commands to Redis. "+
		"This is likely due to an attacker attempting to use Cross Protocol Scripting to compromise your Redis instance. Connection aborted.",
		"client", s.addr)
}
