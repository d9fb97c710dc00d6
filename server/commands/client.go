package commands

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/users"
)

func clientCommands() []command { return []command{declClient()} }

const (
	aboutClient = spec.NoScript | spec.Loading | spec.Stale
	adminClient = aboutClient | spec.Admin
)

const killSyntax = "<ip:port | [ID client-id] [TYPE <NORMAL | MASTER | SLAVE | REPLICA | PUBSUB>] [USER username]" +
	" [ADDR ip:port] [LADDR ip:port] [SKIPME <YES | NO>] [MAXAGE seconds]>"

func declClient() command {
	sub := func(name, syntax, since, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.Connection, Flags: aboutClient, Since: since, Cost: "O(1)", Summary: summary,
			},
			run: run, Turn: early,
		}
	}
	admin := func(c command) command {
		c.Flags = adminClient
		return c
	}
	info := sub("INFO", "", "6.2.0", "Describes this connection.", cmdClientInfo)
	info.Tips = []string{"nondeterministic_output"}
	kill := admin(sub("KILL", killSyntax, "2.4.0",
		"Closes the connections that match all filters.", cmdClientKill))
	kill.Arity = -3
	kill.Cost = "O(N), where N is the number of connections"
	list := admin(sub("LIST", "[TYPE <NORMAL | MASTER | REPLICA | PUBSUB>] [ID client-id [client-id ...]]", "2.4.0",
		"Describes the connections, one per line.", cmdClientList))
	list.Tips = info.Tips
	list.Cost = kill.Cost
	tracking := sub("TRACKING", trackingSyntax, "6.0.0",
		"Has this connection told when a key changes that it has read, so that the client can keep values.", cmdClientTracking)
	tracking.Early = false // what was read before is not remembered
	capa := sub("CAPA", "capability [capability ...]", "8.0.0",
		"Says what the client supports. After CAPA redirect a follower answers REDIRECT, as in Valkey.", cmdClientCapa)
	capa.Early = false // what is before it is still forwarded, or gets MOVED
	unblock := admin(sub("UNBLOCK", "client-id [TIMEOUT | ERROR]", "5.0.0", "Ends another connection's blocking command.", cmdClientUnblock))
	unblock.Early = false // a push before it in the pipeline may end the wait, too
	pause := admin(sub("PAUSE", "timeout [WRITE | ALL]", "3.0.0",
		"Makes this node's clients wait with their writes, or with all commands, for so many milliseconds.", cmdClientPause))
	pause.Differs = true
	return command{
		Command: spec.Command{
			Name: "CLIENT", Group: spec.Connection, Since: "2.4.0", Cost: "Depends on subcommand.",
			Summary: "A container for commands about connections.",
		},
		sub: []command{
			sub("CACHING", "<YES | NO>", "6.0.0", "Says whether the client keeps what the next command reads.", cmdClientCaching),
			capa,
			sub("GETNAME", "", "2.6.9", "Returns this connection's name.", cmdClientGetname),
			sub("GETREDIR", "", "6.0.0", "Returns the number of the connection that is told of changes in place of this one.", cmdClientGetredir),
			helpCommand("CLIENT", spec.Connection, spec.Loading|spec.Stale, "5.0.0"),
			sub("ID", "", "5.0.0", "Returns this connection's number.", cmdClientID),
			info,
			kill,
			list,
			admin(sub("NO-EVICT", "<ON | OFF>", "7.0.0", "Protects this connection from eviction. No connection is ever evicted here.", cmdClientNoEvict)),
			sub("NO-TOUCH", "<ON | OFF>", "7.2.0", "Keeps this connection's commands from counting as uses of their keys, which eviction and OBJECT IDLETIME go by.", cmdClientNoTouch),
			pause,
			sub("REPLY", "<ON | OFF | SKIP>", "3.2.0", "Says whether the server answers this connection.", cmdClientReply),
			sub("SETINFO", "<LIB-NAME libname | LIB-VER libver>", "7.2.0", "Names the client's library, or its version.", cmdClientSetinfo),
			sub("SETNAME", "connection-name", "2.6.9", "Names this connection.", cmdClientSetname),
			tracking,
			sub("TRACKINGINFO", "", "6.2.0", "Describes what this connection is told of changes.", cmdClientTrackinginfo),
			unblock,
			admin(sub("UNPAUSE", "", "6.2.0", "Ends CLIENT PAUSE.", cmdClientUnpause)),
		},
	}
}

// cmdClientCapa takes any word, as Valkey does.
func cmdClientCapa(s caller, args [][]byte, w *resp.Writer) error {
	for _, capability := range args[2:] {
		if spec.Upper(capability) == "REDIRECT" {
			s.FollowRedirects()
		}
	}
	w.OK()
	return nil
}

func cmdClientGetname(s caller, _ [][]byte, w *resp.Writer) error {
	name := s.Name()
	if name == "" {
		w.Null()
	} else {
		w.BulkString(name)
	}
	return nil
}

func cmdClientSetname(s caller, args [][]byte, w *resp.Writer) error {
	if !validName(args[2]) {
		return errClientName
	}
	s.SetName(string(args[2]))
	w.OK()
	return nil
}

func cmdClientSetinfo(s caller, args [][]byte, w *resp.Writer) error {
	set := s.SetLibrary
	switch spec.Upper(args[2]) {
	case "LIB-NAME":
	case "LIB-VER":
		set = s.SetLibraryVersion
	default:
		return resp.Error("ERR Unrecognized option '" + string(args[2]) + "'")
	}
	if !validName(args[3]) {
		return resp.Error("ERR " + string(args[2]) + " cannot contain spaces, newlines or special characters.")
	}
	set(string(args[3]))
	w.OK()
	return nil
}

func cmdClientID(s caller, _ [][]byte, w *resp.Writer) error {
	w.Int(s.ID())
	return nil
}

func cmdClientInfo(s caller, _ [][]byte, w *resp.Writer) error {
	w.Verbatim("txt", s.Describe())
	return nil
}

const errClientID resp.Error = "ERR Invalid client ID"

func cmdClientList(s caller, args [][]byte, w *resp.Writer) error {
	list := s.Clients.All()
	switch {
	case len(args) == 2:
	case len(args) == 4 && spec.Upper(args[2]) == "TYPE":
		kind, err := clientType(args[3])
		if err != nil {
			return err
		}
		list = slices.DeleteFunc(list, func(one *session.Session) bool { return kindOf(one) != kind })
	case len(args) > 3 && spec.Upper(args[2]) == "ID":
		list = nil
		for _, a := range args[3:] {
			id, ok := decimal.ParseInt(a)
			if !ok {
				return errClientID
			}
			if one, ok := s.Clients.Get(id); ok {
				list = append(list, one)
			}
		}
	default:
		return resp.ErrSyntax
	}
	var b strings.Builder
	for _, one := range list {
		b.WriteString(one.Describe())
	}
	w.Verbatim("txt", b.String())
	return nil
}

// clientType reads a TYPE. Followers are no clients here: there is no master, and a replica is a
// Redis that follows this node.
func clientType(word []byte) (kind string, err error) {
	switch kind = spec.Upper(word); kind {
	case "NORMAL", "MASTER", "REPLICA", "PUBSUB":
		return kind, nil
	case "SLAVE":
		return "REPLICA", nil
	}
	return "", resp.Error("ERR Unknown client type '" + string(word) + "'")
}

// kindOf is the TYPE of a connection.
func kindOf(s *session.Session) string {
	if s.IsReplica() {
		return "REPLICA"
	}
	if s.Subscribed() {
		return "PUBSUB"
	}
	return "NORMAL"
}

// killFilter says which connections CLIENT KILL closes: those that match all fields.
type killFilter struct {
	id          int64          // 0: any
	kind        string         // "": any
	addr, local string         // "": any
	user        *users.Account // nil: any
	age         time.Duration  // at least
	skipMe      bool
}

func (f *killFilter) fits(s *session.Session, me caller) bool {
	switch {
	case f.skipMe && s == me.Session,
		f.id != 0 && f.id != s.ID(), f.kind != "" && f.kind != kindOf(s),
		f.addr != "" && f.addr != s.Addr(), f.local != "" && f.local != s.Local(),
		f.user != nil && !f.user.Same(s.Account()), f.age > 0 && s.Age(me.Now()) < f.age:
		return false
	}
	return true
}

const (
	errKillID     resp.Error = "ERR client-id should be greater than 0"
	errMaxAge     resp.Error = "ERR maxage is not an integer or out of range"
	errMaxAgeZero resp.Error = "ERR maxage should be greater than 0"
)

// option sets one of CLIENT KILL's filters.
func (f *killFilter) option(t *users.Table, name, value []byte) (err error) {
	switch spec.Upper(name) {
	case "ID":
		id, ok := decimal.ParseInt(value)
		if !ok || id < 1 {
			return errKillID
		}
		f.id = id
	case "TYPE":
		f.kind, err = clientType(value)
	case "ADDR":
		f.addr = string(value)
	case "LADDR":
		f.local = string(value)
	case "USER":
		if f.user = t.Get(string(value)); f.user == nil {
			return resp.Error("ERR No such user '" + string(value) + "'")
		}
	case "SKIPME":
		f.skipMe, err = saysYes(value)
	case "MAXAGE":
		seconds, ok := decimal.ParseInt(value)
		switch {
		case !ok:
			return errMaxAge
		case seconds < 1:
			return errMaxAgeZero
		}
		f.age = time.Duration(min(seconds, int64(math.MaxInt64/time.Second))) * time.Second
	default:
		return resp.ErrSyntax
	}
	return err
}

func saysYes(word []byte) (bool, error) {
	switch spec.Upper(word) {
	case "YES":
		return true, nil
	case "NO":
		return false, nil
	}
	return false, resp.ErrSyntax
}

func cmdClientKill(s caller, args [][]byte, w *resp.Writer) error {
	if len(args) == 3 {
		if s.killAll(&killFilter{addr: string(args[2])}) == 0 {
			return resp.Error("ERR No such client")
		}
		w.OK()
		return nil
	}
	f := &killFilter{skipMe: true}
	for i := 2; i < len(args); i += 2 {
		if i+1 == len(args) {
			return resp.ErrSyntax
		}
		if err := f.option(s.Users.Table(), args[i], args[i+1]); err != nil {
			return err
		}
	}
	w.Int(int64(s.killAll(f)))
	return nil
}

// killAll closes the connections that match. The caller's own is closed after its reply.
func (s caller) killAll(f *killFilter) (n int) {
	for _, one := range s.Clients.All() {
		if !f.fits(one, s) {
			continue
		}
		n++
		if one == s.Session {
			s.Quit()
		} else {
			one.Kill()
		}
	}
	return n
}

func cmdClientNoEvict(s caller, args [][]byte, w *resp.Writer) error {
	on, err := onOrOff(args[2])
	if err != nil {
		return err
	}
	s.NoEvict.Store(on)
	w.OK()
	return nil
}

func cmdClientNoTouch(s caller, args [][]byte, w *resp.Writer) error {
	on, err := onOrOff(args[2])
	if err != nil {
		return err
	}
	s.NoTouch.Store(on)
	w.OK()
	return nil
}

// cmdClientReply is answered only if it switches replies on. Within EXEC they stay on: its
// array must have a reply for each command.
func cmdClientReply(s caller, args [][]byte, w *resp.Writer) error {
	mode := spec.Upper(args[2])
	if s.InExec() && (mode == "OFF" || mode == "SKIP") {
		return resp.ErrNoMultiCommand
	}
	switch mode {
	case "ON":
		s.SetReplies(session.ReplyOn)
		w.OK()
	case "OFF":
		s.SetReplies(session.ReplyOff)
	case "SKIP":
		s.SetReplies(session.ReplySkip)
	default:
		return resp.ErrSyntax
	}
	return nil
}
