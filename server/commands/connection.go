package commands

import (
	"bytes"
	"strings"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/users"
)

func connectionCommands() []command {
	return []command{
		declAsking, declAuth, declEcho, declHello, declPing, declQuit,
		declReadonly, declReadwrite, declReset, declSelect,
	}
}

// handshakeFlags are the flags of the commands that are allowed before authentication.
const handshakeFlags = spec.NoScript | spec.Loading | spec.Stale | spec.Fast | spec.NoAuth | spec.AllowBusy

var declAsking = command{
	Command: spec.Command{
		Name: "ASKING", Group: spec.Cluster, Categories: spec.CatConnection, Flags: spec.Fast, Since: "3.0.0", Cost: "O(1)",
		Summary: "Signals that the next command follows an ASK redirect. It has no effect, because nodes never send ASK.",
	},
	run: replyOK, Ordering: early,
}

func replyOK(_ caller, _ [][]byte, w *resp.Writer) error {
	w.OK()
	return nil
}

var declAuth = command{
	Command: spec.Command{
		Name: "AUTH", Syntax: "[username] password", Arity: -2, Group: spec.Connection,
		Flags: handshakeFlags, Since: "1.0.0", Cost: "O(1)",
		Summary: "Authenticates the connection.",
	},
	run: cmdAuth, predict: predictAuth, // not early: preceding commands run as the previous user
}

func cmdAuth(s caller, args [][]byte, w *resp.Writer) error {
	if len(args) == 2 && s.Passwordless(s.shared.Users.Table()) {
		s.SyncUsers() // another node may have just set a password
	}
	switch t := s.shared.Users.Table(); {
	case len(args) > 3:
		return resp.ErrSyntax
	case len(args) == 2 && s.Passwordless(t):
		if t.Standing() == users.Unknown {
			return auth.StandingError(t)
		}
		s.shared.AuditLog.FailedLogin("auth", users.Default, s.ClientAddress(), "no-password")
		return resp.ErrNoPassSet
	}
	user := []byte(users.Default)
	if len(args) == 3 {
		user = args[1]
	}
	a, err := s.Login(user, args[len(args)-1])
	if err != nil {
		s.LogFailedLogin(user, args[0])
		return err
	}
	s.LogIn(a, args[len(args)-1], "auth")
	w.OK()
	return nil
}

func predictAuth(s caller, _ *users.Account, args [][]byte) (f session.Effects) {
	if len(args) != 2 && len(args) != 3 {
		return f
	}
	user := []byte(users.Default)
	if len(args) == 3 {
		user = args[1]
	}
	if a, err := s.CheckPassword(user, args[len(args)-1]); err == nil {
		f.Account = a
	}
	return f
}

var declEcho = command{
	Command: spec.Command{
		Name: "ECHO", Syntax: "message", Group: spec.Connection, Flags: spec.Loading | spec.Stale | spec.Fast,
		Since: "1.0.0", Cost: "O(1)", Summary: "Returns the message.",
	},
	run: cmdEcho, Ordering: early,
}

func cmdEcho(_ caller, args [][]byte, w *resp.Writer) error {
	w.Bulk(args[1])
	return nil
}

var declHello = command{
	Command: spec.Command{
		Name: "HELLO", Syntax: "[protover [AUTH username password] [SETNAME clientname]]",
		Group: spec.Connection, Flags: handshakeFlags, Since: "6.0.0", Cost: "O(1)",
		Summary: "Selects the protocol version, and optionally authenticates and names the client.",
	},
	run: cmdHello, Ordering: session.Ordering{
		Early: true,
		Late:  func(_ *session.Session, args [][]byte) bool { return len(args) > 3 }, // may contain AUTH
	},
	predict: predictHello,
}

const (
	errHelloVersion resp.Error = "ERR Protocol version is not an integer or out of range"
	errHelloNoAuth  resp.Error = "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"
	errClientName   resp.Error = "ERR Client names cannot contain spaces, newlines or special characters."
)

func cmdHello(s caller, args [][]byte, w *resp.Writer) error {
	h, err := parseHello(s, args)
	if h.failedUser != nil && s.SyncUsers() {
		h, err = parseHello(s, args)
	}
	if h.failedUser != nil {
		s.LogFailedLogin(h.failedUser, args[0])
	}
	if err != nil {
		return err
	}
	if h.account != nil {
		s.LogIn(h.account, h.password, "hello")
	}
	if h.named {
		s.SetName(string(h.name))
	}
	if h.proto != 0 {
		s.SetProto(h.proto)
	}
	s.writeHello(w)
	return nil
}

// hello is a parsed HELLO request.
type hello struct {
	proto      int            // 0 if not given
	account    *users.Account // the authenticated account; nil without AUTH
	password   []byte         // that authenticated account
	failedUser []byte         // the user name, if authentication failed
	named      bool
	name       []byte
}

// parseHello parses a HELLO command without side effects. Like Redis, it checks the password only
// after it has parsed all options.
func parseHello(s caller, args [][]byte) (h hello, err error) {
	if len(args) > 1 {
		n, ok := decimal.ParseInt(args[1])
		switch {
		case !ok:
			return h, errHelloVersion
		case n < 2 || n > 3:
			return h, resp.ErrNoProto
		}
		h.proto = int(n)
	}
	var login [][]byte // user and password
	for i := 2; i < len(args); i++ {
		more := len(args) - 1 - i
		switch option := strings.ToUpper(string(args[i])); {
		case option == "AUTH" && more >= 2:
			login = args[i+1 : i+3]
			i += 2
		case option == "SETNAME" && more >= 1:
			i++
			if !validName(args[i]) {
				return h, errClientName
			}
			h.name, h.named = args[i], true
		default:
			return h, resp.Error("ERR Syntax error in HELLO option '" + string(args[i]) + "'")
		}
	}
	if login != nil {
		a, err := s.CheckPassword(login[0], login[1])
		if err != nil {
			h.failedUser = login[0]
			return h, err
		}
		h.account, h.password = a, login[1]
	}
	if s.NeedsPassword() && h.account == nil {
		return h, errHelloNoAuth
	}
	return h, nil
}

func predictHello(s caller, _ *users.Account, args [][]byte) session.Effects {
	h, err := parseHello(s, args)
	if err != nil {
		return session.Effects{}
	}
	return session.Effects{Proto: h.proto, Account: h.account}
}

// writeHello writes exactly the seven fields that Redis does, because some clients reject unknown
// fields. In Sentinel mode the role is omitted.
func (s caller) writeHello(w *resp.Writer) {
	role := "replica"
	if _, self, ok := s.shared.Replicator.Leader(); ok && self || s.PosesAsMaster() {
		role = "master"
	}
	mode, shards := s.Port().Mode, s.reportedShards()
	zone := *s.shared.Settings.Zone.Load()
	w.Map(6 + boolToInt(mode != session.Sentinel) + boolToInt(zone != "") + boolToInt(shards.Sharded()))
	w.BulkString("server")
	w.BulkString("redis")
	w.BulkString("version")
	w.BulkString(s.redisVersion())
	w.BulkString("proto")
	w.Int(int64(s.Proto()))
	w.BulkString("id")
	w.Int(s.ID())
	w.BulkString("mode")
	w.BulkString(mode.String())
	if mode != session.Sentinel {
		w.BulkString("role")
		w.BulkString(role)
	}
	w.BulkString("modules")
	if mode == session.Sentinel {
		w.Array(0)
	} else {
		s.writeModules(w)
	}
	if zone != "" {
		w.BulkString("availability_zone")
		w.BulkString(zone)
	}
	if shards.Sharded() { // lets a user without any permission learn that this node lacks some keys
		w.BulkString("raft_group")
		w.BulkString(shards.Self)
	}
}

// validName reports whether name consists of printable ASCII characters other than space.
func validName(name []byte) bool {
	for _, c := range name {
		if c < '!' || c > '~' {
			return false
		}
	}
	return true
}

var declPing = command{
	Command: spec.Command{
		Name: "PING", Syntax: "[message]", Group: spec.Connection, Flags: spec.Fast,
		Tips: []string{"request_policy:all_shards", "response_policy:all_succeeded"}, Since: "1.0.0", Cost: "O(1)",
		Summary: "Returns PONG, or the message.",
	},
	run: cmdPing, Ordering: early,
}

func cmdPing(s caller, args [][]byte, w *resp.Writer) error {
	if len(args) < 3 && s.Subscribed() && s.Proto() == 2 { // formatted like a pub/sub message
		w.Array(2)
		w.BulkString("pong")
		w.Bulk(bytes.Join(args[1:], nil))
		return nil
	}
	switch len(args) {
	case 1:
		w.Simple("PONG")
	case 2:
		w.Bulk(args[1])
	default:
		return resp.WrongArity("ping")
	}
	return nil
}

var declQuit = command{
	Command: spec.Command{
		Name: "QUIT", Arity: -1, Group: spec.Connection, Flags: handshakeFlags, Since: "1.0.0", Cost: "O(1)",
		Summary: "Closes the connection once the replies are written.", Deprecated: "7.2.0; just closing the connection",
	},
	run: cmdQuit, Ordering: session.Ordering{Immediate: true, EndsMulti: true},
}

func cmdQuit(s caller, _ [][]byte, w *resp.Writer) error {
	s.Quit()
	w.OK()
	return nil
}

var declReadonly = command{
	Command: spec.Command{
		Name: "READONLY", Group: spec.Cluster, Categories: spec.CatConnection, Flags: spec.Loading | spec.Stale | spec.Fast, Since: "3.0.0", Cost: "O(1)",
		Summary: "Lets a follower answer this connection's reads itself, instead of redirecting them to the leader.",
	},
	run: cmdReadonly, Ordering: settingReadonly(true),
}

// settingReadonly returns the Ordering of a command that turns READONLY on or off. If the command changes the mode, it
// waits for the connection's earlier commands, which must run in the old mode.
func settingReadonly(on bool) session.Ordering {
	return session.Ordering{Early: true, Late: func(s *session.Session, _ [][]byte) bool { return s.Readonly() != on }}
}

func cmdReadonly(s caller, _ [][]byte, w *resp.Writer) error {
	s.SetReadonly(true)
	w.OK()
	return nil
}

var declReadwrite = command{
	Command: spec.Command{
		Name: "READWRITE", Group: spec.Cluster, Categories: spec.CatConnection, Flags: spec.Loading | spec.Stale | spec.Fast, Since: "3.0.0", Cost: "O(1)",
		Summary: "Turns off READONLY for this connection.",
	},
	run: cmdReadwrite, Ordering: settingReadonly(false),
}

func cmdReadwrite(s caller, _ [][]byte, w *resp.Writer) error {
	s.SetReadonly(false)
	w.OK()
	return nil
}

var declReset = command{
	Command: spec.Command{
		Name: "RESET", Group: spec.Connection, Flags: handshakeFlags, Since: "6.2.0", Cost: "O(1)",
		Summary: "Returns the connection to its initial state: database 0, RESP2, no transaction, not authenticated.",
	},
	run: cmdReset, Ordering: session.Ordering{Immediate: true, EndsMulti: true},
}

func cmdReset(s caller, _ [][]byte, w *resp.Writer) error {
	s.Reset()
	w.Simple("RESET")
	return nil
}

var declSelect = command{
	Command: spec.Command{
		Name: "SELECT", Syntax: "index", Group: spec.Connection, Flags: spec.Loading | spec.Stale | spec.Fast,
		Since: "1.0.0", Cost: "O(1)", Summary: "Selects the database for this connection.",
	},
	run: cmdSelect, Ordering: early, predict: predictSelect,
}

func cmdSelect(s caller, args [][]byte, w *resp.Writer) error {
	db, err := parseDB(args[1])
	if err == nil {
		err = s.Select(db)
	}
	return replyOKOnSuccess(w, err)
}

func predictSelect(s caller, _ *users.Account, args [][]byte) session.Effects {
	db, err := parseDB(args[1])
	return session.Effects{Selects: err == nil && s.KnowsDB(db), DB: db}
}

// errIntRange is Redis's error for an integer that overflows 32 bits.
const errIntRange resp.Error = "ERR value is out of range, value must between -2147483648 and 2147483647"

// parseDB parses a database index.
func parseDB(text []byte) (int, error) {
	n, ok := decimal.ParseInt(text)
	switch {
	case !ok:
		return 0, resp.ErrNotInteger
	case n != int64(int32(n)):
		return 0, errIntRange
	case n < 0 || n >= fsm.MaxDatabases:
		return 0, resp.ErrDBRange
	}
	return int(n), nil
}
