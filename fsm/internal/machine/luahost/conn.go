package luahost

import (
	"bytes"
	"strconv"
	"sync"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// connHandler implements a connection-level command for scripts. The arity is already checked.
type connHandler func(h *host, args [][]byte, w *resp.Writer) error

// connCommand is a connection-level command.
type connCommand struct {
	dispatch.Command
	run connHandler
}

// connTable holds the connection-level commands that scripts may call. All others are forbidden,
// because their replies would differ between nodes.
var connTable = sync.OnceValue(func() *spec.Table[connCommand] {
	return spec.NewTable([]connCommand{
		declare("ECHO", "message", func(_ *host, args [][]byte, w *resp.Writer) error {
			w.Bulk(args[1])
			return nil
		}),
		infoCommand(),
		declare("PING", "[message]", func(_ *host, args [][]byte, w *resp.Writer) error {
			switch len(args) {
			case 1:
				w.Simple("PONG")
			case 2:
				w.Bulk(args[1])
			default:
				return resp.WrongArity("ping")
			}
			return nil
		}),
		publishCommand("PUBLISH", "channel message", false),
		publishCommand("SPUBLISH", "shardchannel message", true),
		declare("SELECT", "index", (*host).selectDB),
		declare("TIME", "", (*host).time),
	}, (*connCommand).Spec)
})

// ConnCommands returns the declarations of the connection-level commands that scripts may call.
func ConnCommands() (list []*spec.Command) {
	all := connTable().All()
	for i := range all {
		list = append(list, all[i].Spec())
	}
	return list
}

// findConn resolves a command in connTable. The error distinguishes forbidden Redis commands, and those too
// new for the cluster version, from unknown commands.
func findConn(args [][]byte, version uint64) (*dispatch.Command, connHandler, error) {
	switch c, ok := connTable().Get(args[0]); {
	case !ok && version >= feature.Search && spec.IsSearchName(args[0]): // indexes are node-local
		return nil, nil, errForbiddenInScript
	case !ok && !dispatch.IsRedisCommand(args[0]):
		return nil, nil, errUnknownScriptCommand
	case ok && !c.Accepts(len(args)):
		return nil, nil, errScriptArity
	case !ok || c.From > version:
		return nil, nil, errForbiddenInScript
	default:
		return &c.Command, c.run, nil
	}
}

// messageOverhead is the accounted overhead of a message.
const messageOverhead = 128

// publishCommand declares PUBLISH or SPUBLISH. The proposing node sends the message through the
// normal pub/sub path, which keeps all messages in one order. The reply must be deterministic, so
// it comes from what the leader has recorded in the entry.
func publishCommand(name, syntax string, shard bool) connCommand {
	c := declare(name, syntax, func(h *host, args [][]byte, w *resp.Writer) error {
		size := len(args[1]) + len(args[2]) + messageOverhead
		h.published += size
		h.entry.Keys.UndoLog().Charge(size)
		if o := h.observer(); o != nil {
			h.entry.Unit.Hold(o, shard, args[1], args[2])
		}
		if h.Version >= feature.ScriptPublish {
			w.Int(h.entry.Batch.ReceiversOf(shard, args[1]))
		} else {
			w.Int(0)
		}
		return nil
	})
	c.Kind = spec.Write
	return c
}

func declare(name, syntax string, run connHandler) connCommand {
	c := connCommand{run: run}
	c.Name, c.Syntax = name, syntax
	return c
}

// selectDB implements SELECT, which lasts until the script ends.
func (h *host) selectDB(args [][]byte, w *resp.Writer) error {
	n, ok := decimal.ParseInt(args[1])
	switch {
	case !ok:
		return resp.ErrNotInteger
	case n != int64(int32(n)):
		return resp.ErrIntRange
	case n < 0 || n >= int64(h.Databases):
		return resp.ErrDBRange
	}
	h.DB = int(n)
	w.OK()
	return nil
}

// time implements TIME, which is constant during a script.
func (h *host) time(_ [][]byte, w *resp.Writer) error {
	w.Array(2)
	w.BulkInt(h.Now / 1_000_000)
	w.BulkString(strconv.FormatInt(h.Now%1_000_000, 10))
	return nil
}

const errInfoSection resp.Error = "ERR scripts can read only the server section of INFO, because the others differ between nodes"

// infoCommand declares INFO for scripts, which use it to check the version. It reports only the
// fields that are the same on all replicas.
func infoCommand() connCommand {
	c := declare("INFO", "[section [section ...]]", func(h *host, args [][]byte, w *resp.Writer) error {
		for _, section := range args[1:] {
			if !bytes.EqualFold(section, []byte("server")) {
				return errInfoSection
			}
		}
		w.Verbatim("txt", "# Server\r\nredis_version:"+script.Version+"\r\narch_bits:64\r\n"+
			"server_time_usec:"+strconv.FormatInt(h.Now, 10)+"\r\n")
		return nil
	})
	c.From, c.Group, c.Categories = feature.ScriptAPI, spec.Server, spec.CatDangerous
	return c
}
