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
	clientFlags      = spec.NoScript | spec.Loading | spec.Stale
	adminClientFlags = clientFlags | spec.Admin
)

const killSyntax = "<ip:port | [ID client-id] [TYPE <NORMAL | MASTER | SLAVE | REPLICA | PUBSUB>] [USER username]" +
	" [ADDR ip:port] [LADDR ip:port] [SKIPME <YES | NO>] [MAXAGE seconds]>"

func declClient() command {
	sub := func(name, syntax, since, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.Connection, Flags: clientFlags, Since: since, Cost: "O(1)", Summary: summary,
			},
			run: run, Ordering: early,
		}
	}
	admin := func(c command) command {
		c.Flags = adminClientFlags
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
		"Enables or disables invalidation messages for client-side caching.", cmdClientTracking)
	tracking.Early = false // earlier reads in the pipeline must not be tracked
	capa := sub("CAPA", "capability [capability ...]", "8.0.0",
		"Declares client capabilities. After CAPA redirect, a follower replies REDIRECT, as in Valkey.", cmdClientCapa)
	capa.Early = false // must not change how earlier commands in the pipeline are routed
	unblock := admin(sub("UNBLOCK", "client-id [TIMEOUT | ERROR]", "5.0.0", "Unblocks a client that is waiting in a blocking command.", cmdClientUnblock))
	unblock.Early = false // an earlier LPUSH in the pipeline may unblock the client first
	pause := admin(sub("PAUSE", "timeout [WRITE | ALL]", "3.0.0",
		"Suspends writes, or all commands, from this node's clients for the given milliseconds.", cmdClientPause))
	pause.Differs = true
	return command{
		Command: spec.Command{
			Name: "CLIENT", Group: spec.Connection, Since: "2.4.0", Cost: "Depends on subcommand.",
			Summary: "A container for client connection commands.",
		},
		sub: []command{
			sub("CACHING", "<YES | NO>", "6.0.0", "Controls whether the keys read by the next command are tracked.", cmdClientCaching),
			capa,
			sub("GETNAME", "", "2.6.9", "Returns this connection's name.", cmdClientGetname),
			sub("GETREDIR", "", "6.0.0", "Returns the ID of the client that receives this connection's invalidation messages.", cmdClientGetredir),
			helpCommand("CLIENT", spec.Connection, spec.Loading|spec.Stale, "5.0.0"),
			sub("ID", "", "5.0.0", "Returns this connection's client ID.", cmdClientID),
			info,
			kill,
			list,
			admin(sub("NO-EVICT", "<ON | OFF>", "7.0.0", "Exempts this connection from client eviction. RaftKV never evicts clients.", cmdClientNoEvict)),
			sub("NO-TOUCH", "<ON | OFF>", "7.2.0", "Controls whether this connection's commands update the key access statistics used by eviction and OBJECT IDLETIME.", cmdClientNoTouch),
			pause,
			sub("REPLY", "<ON | OFF | SKIP>", "3.2.0", "Controls whether the server replies to this connection's commands.", cmdClientReply),
			sub("SETINFO", "<LIB-NAME libname | LIB-VER libver>", "7.2.0", "Sets the client library's name or version.", cmdClientSetinfo),
			sub("SETNAME", "connection-name", "2.6.9", "Sets this connection's name.", cmdClientSetname),
			tracking,
			sub("TRACKINGINFO", "", "6.2.0", "Returns this connection's client-side caching settings.", cmdClientTrackinginfo),
			unblock,
			admin(sub("UNPAUSE", "", "6.2.0", "Resumes clients suspended by CLIENT PAUSE.", cmdClientUnpause)),
		},
	}
}

// cmdClientCapa accepts unknown capabilities, as Valkey does.
func cmdClientCapa(s caller, args [][]byte, w *resp.Writer) error {
	for _, capability := range args[2:] {
		if spec.Upper(capability) == "REDIRECT" {
			s.EnableRedirects()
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
		list = slices.DeleteFunc(list, func(c *session.Session) bool { return kindOf(c) != kind })
	case len(args) > 3 && spec.Upper(args[2]) == "ID":
		list = nil
		for _, a := range args[3:] {
			id, ok := decimal.ParseInt(a)
			if !ok {
				return errClientID
			}
			if c, ok := s.Clients.Get(id); ok {
				list = append(list, c)
			}
		}
	default:
		return resp.ErrSyntax
	}
	var b strings.Builder
	for _, c := range list {
		b.WriteString(c.Describe())
	}
	w.Verbatim("txt", b.String())
	return nil
}

// clientType parses a TYPE argument. Raft peers are not clients, so MASTER matches nothing and
// REPLICA matches only Redis servers that replicate from this node.
func clientType(word []byte) (kind string, err error) {
	switch kind = spec.Upper(word); kind {
	case "NORMAL", "MASTER", "REPLICA", "PUBSUB":
		return kind, nil
	case "SLAVE":
		return "REPLICA", nil
	}
	return "", resp.Error("ERR Unknown client type '" + string(word) + "'")
}

// kindOf returns the client type of a connection.
func kindOf(s *session.Session) string {
	if s.IsReplica() {
		return "REPLICA"
	}
	if s.Subscribed() {
		return "PUBSUB"
	}
	return "NORMAL"
}

// killFilter selects the connections that CLIENT KILL closes. All fields must match; a zero field
// matches any connection.
type killFilter struct {
	id          int64
	kind        string
	addr, local string
	user        *users.Account
	age         time.Duration // minimum age
	skipMe      bool
}

func (f *killFilter) matches(s *session.Session, me caller) bool {
	switch {
	case f.skipMe && s == me.Session,
		f.id != 0 && f.id != s.ID(), f.kind != "" && f.kind != kindOf(s),
		f.addr != "" && f.addr != s.Addr(), f.local != "" && f.local != s.LocalAddr(),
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

func (f *killFilter) set(t *users.Table, name, value []byte) (err error) {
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
		f.skipMe, err = parseYesNo(value)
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

func parseYesNo(word []byte) (bool, error) {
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
		if err := f.set(s.Users.Table(), args[i], args[i+1]); err != nil {
			return err
		}
	}
	w.Int(int64(s.killAll(f)))
	return nil
}

// killAll closes the matching connections and returns their number. The caller's connection closes
// after its reply.
func (s caller) killAll(f *killFilter) (n int) {
	for _, c := range s.Clients.All() {
		if !f.matches(c, s) {
			continue
		}
		n++
		if c == s.Session {
			s.Quit()
		} else {
			c.Kill()
		}
	}
	return n
}

func cmdClientNoEvict(s caller, args [][]byte, w *resp.Writer) error {
	on, err := parseOnOff(args[2])
	if err != nil {
		return err
	}
	s.NoEvict.Store(on)
	w.OK()
	return nil
}

func cmdClientNoTouch(s caller, args [][]byte, w *resp.Writer) error {
	on, err := parseOnOff(args[2])
	if err != nil {
		return err
	}
	s.NoTouch.Store(on)
	w.OK()
	return nil
}

// cmdClientReply implements CLIENT REPLY. Only ON gets a reply. OFF and SKIP are rejected inside
// EXEC, whose reply array needs an element for every command.
func cmdClientReply(s caller, args [][]byte, w *resp.Writer) error {
	mode := spec.Upper(args[2])
	if s.InExec() && (mode == "OFF" || mode == "SKIP") {
		return resp.ErrNoMultiCommand
	}
	switch mode {
	case "ON":
		s.SetReplyMode(session.ReplyOn)
		w.OK()
	case "OFF":
		s.SetReplyMode(session.ReplyOff)
	case "SKIP":
		s.SetReplyMode(session.ReplySkip)
	default:
		return resp.ErrSyntax
	}
	return nil
}
