package fsm

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// connHandler implements a connection-level command for scripts. The arity is already checked.
type connHandler func(h *host, args [][]byte, w *resp.Writer) error

// connTable holds the connection-level commands that scripts may call. All others are forbidden,
// because their replies would differ between nodes.
var connTable = sync.OnceValue(func() *spec.Table[command] {
	return spec.NewTable([]command{
		connCommand("ECHO", "message", func(_ *host, args [][]byte, w *resp.Writer) error {
			w.Bulk(args[1])
			return nil
		}),
		infoCommand(),
		connCommand("PING", "[message]", func(_ *host, args [][]byte, w *resp.Writer) error {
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
		connCommand("SELECT", "index", (*host).selectDB),
		connCommand("TIME", "", (*host).time),
	}, func(c *command) *spec.Command { return &c.Command.Command })
})

// redisCommands lists the names of all Redis commands.
var redisCommands = sync.OnceValue(spec.Redis72)

// findConnCommand resolves a command in connTable. The error distinguishes forbidden Redis commands
// from unknown commands.
func findConnCommand(args [][]byte) (*command, error) {
	if c, ok := connTable().Get(args[0]); ok {
		if !c.Accepts(len(args)) {
			return nil, errScriptArity
		}
		return c, nil
	}
	if slices.Contains(redisCommands(), strings.ToLower(string(args[0]))) {
		return nil, errForbiddenInScript
	}
	return nil, errUnknownScriptCommand
}

// findConn is like findConnCommand, but forbids a command that is too new for the cluster version.
func (h *host) findConn(args [][]byte) (*command, error) {
	c, err := findConnCommand(args)
	if err == nil && c.From > h.version() {
		return nil, errForbiddenInScript
	}
	return c, err
}

// messageOverhead is the accounted overhead of a message.
const messageOverhead = 128

// publishCommand declares PUBLISH or SPUBLISH. The proposing node sends the message through the
// normal pub/sub path, which keeps all messages in one order. The reply must be deterministic, so
// it is 1 unless the entry records that the cluster had no subscriber at all.
func publishCommand(name, syntax string, shard bool) command {
	c := connCommand(name, syntax, func(h *host, args [][]byte, w *resp.Writer) error {
		size := len(args[1]) + len(args[2]) + messageOverhead
		h.published += size
		h.a.m.keys.UndoLog().Charge(size)
		if o := h.observer(); o != nil {
			h.a.unit.messages = append(h.a.unit.messages, message{o, h.a.progress.index, shard, bytes.Clone(args[1]), bigcopy.Append([]byte{}, args[2])})
		}
		if h.a.version() >= feature.ScriptPublish && h.a.batch.MayHaveSubscribers() {
			w.Int(1)
		} else {
			w.Int(0)
		}
		return nil
	})
	c.Kind = spec.Write
	return c
}

func connCommand(name, syntax string, run connHandler) command {
	return command{Command: commands.Command{Command: spec.Command{Name: name, Syntax: syntax}}, conn: run}
}

// selectDB implements SELECT, which lasts until the script ends.
func (h *host) selectDB(args [][]byte, w *resp.Writer) error {
	n, ok := decimal.ParseInt(args[1])
	switch {
	case !ok:
		return resp.ErrNotInteger
	case n != int64(int32(n)):
		return resp.ErrIntRange
	case !isDB(int(n)):
		return resp.ErrDBRange
	}
	h.db = int(n)
	w.OK()
	return nil
}

// time implements TIME, which is constant during a script.
func (h *host) time(_ [][]byte, w *resp.Writer) error {
	w.Array(2)
	w.BulkInt(h.now / 1_000_000)
	w.BulkString(strconv.FormatInt(h.now%1_000_000, 10))
	return nil
}

const errInfoSection resp.Error = "ERR scripts can read only the server section of INFO, because the others differ between nodes"

// infoCommand declares INFO for scripts, which use it to check the version. It reports only the
// fields that are the same on all replicas.
func infoCommand() command {
	c := connCommand("INFO", "[section [section ...]]", func(h *host, args [][]byte, w *resp.Writer) error {
		for _, section := range args[1:] {
			if !bytes.EqualFold(section, []byte("server")) {
				return errInfoSection
			}
		}
		w.Verbatim("txt", "# Server\r\nredis_version:"+script.Version+"\r\narch_bits:64\r\n"+
			"server_time_usec:"+strconv.FormatInt(h.now, 10)+"\r\n")
		return nil
	})
	c.From, c.Group, c.Categories = feature.ScriptAPI, spec.Server, spec.CatDangerous
	return c
}
