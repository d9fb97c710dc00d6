package commands

import (
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/clients"
	"github.com/raftkv/raftkv/server/internal/clusterwide"
	"github.com/raftkv/raftkv/server/session"
)

func clientCommands() []command { return []command{declClient()} }

const (
	clientFlags      = spec.NoScript | spec.Loading | spec.Stale
	adminClientFlags = clientFlags | spec.Admin
)

// filterSyntax lists the options of CLIENT LIST and CLIENT KILL.
const filterSyntax = "[ID client-id [client-id ...]] [TYPE " + typeSyntax + "] [USER username] [ADDR ip:port] [LADDR ip:port]" +
	" [SKIPME <YES | NO>] [MAXAGE seconds] [NAME name] [IDLE seconds] [FLAGS flags] [LIB-NAME name] [LIB-VER version] [DB db]" +
	" [CAPA capa] [IP ip] [NOT-ID client-id [client-id ...]] [NOT-TYPE " + typeSyntax + "] [NOT-USER username] [NOT-ADDR ip:port]" +
	" [NOT-LADDR ip:port] [NOT-NAME name] [NOT-FLAGS flags] [NOT-LIB-NAME name] [NOT-LIB-VER version] [NOT-DB db] [NOT-CAPA capa] [NOT-IP ip]"

const typeSyntax = "<NORMAL | MASTER | PRIMARY | SLAVE | REPLICA | PUBSUB>"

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
	wide := func(c command) command { return scoped(admin(c)) }
	info := sub("INFO", "", "6.2.0", "Describes this connection.", cmdClientInfo)
	info.Tips = []string{"nondeterministic_output"}
	kill := wide(sub("KILL", "<ip:port | "+filterSyntax+">", "2.4.0",
		"Closes the connections that match all filters.", cmdClientKill))
	kill.Arity = -3
	kill.revokes = func([][]byte, string) bool { return false } // it changes no user
	kill.Cost = "O(N), where N is the number of connections"
	list := wide(sub("LIST", filterSyntax, "2.4.0",
		"Describes the connections that match all filters, one per line.", cmdClientList))
	list.Tips = info.Tips
	list.Cost = kill.Cost
	tracking := sub("TRACKING", trackingSyntax, "6.0.0",
		"Enables or disables invalidation messages for client-side caching.", cmdClientTracking)
	tracking.Early = false // earlier reads in the pipeline must not be tracked
	capa := sub("CAPA", "capability [capability ...]", "8.0.0",
		"Declares client capabilities. After CAPA redirect, a follower replies REDIRECT, as in Valkey. "+
			"After CAPA one-group, a routing port serves only its own group's slots.", cmdClientCapa)
	capa.Early = false // must not change how earlier commands in the pipeline are routed
	unblock := wide(sub("UNBLOCK", "client-id [TIMEOUT | ERROR]", "5.0.0", "Unblocks a client that is waiting in a blocking command.", cmdClientUnblock))
	pause := wide(sub("PAUSE", "timeout [WRITE | ALL]", "3.0.0",
		"Suspends writes, or all commands, for the given milliseconds. In cluster mode, only on this node.", cmdClientPause))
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
			sub("IMPORT-SOURCE", "<ON | OFF>", "8.1.0", "Accepts only OFF, like a Valkey that is not in import mode. See raftkv import.", cmdClientImportSource),
			info,
			kill,
			list,
			admin(sub("NO-EVICT", "<ON | OFF>", "7.0.0", "Exempts this connection from eviction by maxmemory-clients.", cmdClientNoEvict)),
			sub("NO-TOUCH", "<ON | OFF>", "7.2.0", "Controls whether this connection's commands update the key access statistics used by eviction and OBJECT IDLETIME.", cmdClientNoTouch),
			pause,
			sub("REPLY", "<ON | OFF | SKIP>", "3.2.0", "Controls whether the server replies to this connection's commands.", cmdClientReply),
			sub("SETINFO", "<LIB-NAME libname | LIB-VER libver>", "7.2.0", "Sets the client library's name or version.", cmdClientSetinfo),
			sub("SETNAME", "connection-name", "2.6.9", "Sets this connection's name.", cmdClientSetname),
			tracking,
			sub("TRACKINGINFO", "", "6.2.0", "Returns this connection's client-side caching settings.", cmdClientTrackinginfo),
			unblock,
			wide(sub("UNPAUSE", "", "6.2.0", "Resumes clients suspended by CLIENT PAUSE.", cmdClientUnpause)),
		},
	}
}

// cmdClientCapa accepts unknown capabilities, as Valkey does.
func cmdClientCapa(s caller, args [][]byte, w *resp.Writer) error {
	for _, capability := range args[2:] {
		switch spec.Upper(capability) {
		case "REDIRECT":
			s.EnableRedirects()
			s.CapaRedirect.Store(true)
		case "ONE-GROUP":
			s.KeepLocal()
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

func cmdClientImportSource(_ caller, args [][]byte, w *resp.Writer) error {
	if spec.Upper(args[2]) != "OFF" {
		return resp.Error("ERR Server is not in import mode")
	}
	w.OK()
	return nil
}

// parseFilter parses the options of CLIENT LIST or CLIENT KILL.
func (s caller) parseFilter(options [][]byte, kill bool) (*clients.Filter, error) {
	p := clients.Parser{
		Kill: kill, Caller: s.ID(), Databases: s.shared.Machine.Databases(),
		UserExists: func(name string) bool {
			return s.shared.Users.Table().Get(name) != nil || s.SyncUsers() && s.shared.Users.Table().Get(name) != nil
		},
	}
	return p.Parse(options)
}

func cmdClientList(s caller, args [][]byte, w *resp.Writer) error {
	f, err := s.parseFilter(args[2:], false)
	if err != nil {
		return err
	}
	list, err := s.view().Clients(f)
	if err != nil {
		return err
	}
	var b strings.Builder
	for _, c := range list {
		b.WriteString(c.Line)
	}
	w.Verbatim("txt", b.String())
	return nil
}

func cmdClientKill(s caller, args [][]byte, w *resp.Writer) error {
	if len(args) == 3 {
		n, err := s.kill(args, &clients.Filter{Is: map[string]string{"ADDR": string(args[2])}})
		if err == nil && n == 0 {
			err = resp.Error("ERR No such client")
		}
		return replyOKOnSuccess(w, err)
	}
	f, err := s.parseFilter(args[2:], true)
	if err != nil {
		return err
	}
	n, err := s.kill(args, f)
	w.Int(int64(n))
	return err
}

// kill closes the matching connections and returns their number. The caller's connection closes
// after its reply.
func (s caller) kill(args [][]byte, f *clients.Filter) (n int, err error) {
	err = s.change(args, func(v clusterwide.View) (err error) {
		self := s.ID() != 0 && f.Matcher()(s.Attributes())
		f.NotIDs = append(f.NotIDs, s.ID())
		if n, err = v.Kill(f); self {
			n++
			s.Quit()
		}
		if limit := f.MaxMatches(); limit > 0 && n >= limit { // no other node can have a match
			return nil
		}
		return err
	})
	return n, err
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

// cmdClientReply implements CLIENT REPLY. Only ON gets a reply, even inside EXEC, whose array then
// has fewer elements than its header says. Redis does the same, and Redisson depends on it: it queues
// OFF, and lets the reply of an ON after EXEC complete the array.
func cmdClientReply(s caller, args [][]byte, w *resp.Writer) error {
	switch spec.Upper(args[2]) {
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
