package fsm

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// ownHandler is the handler of a command that clients send to their session, but scripts to the
// Machine. args have been checked.
type ownHandler func(h *host, args [][]byte, w *resp.Writer) error

// ownTable has these commands. Others of the server and the connection cannot be called from
// scripts: their answers would differ between nodes.
var ownTable = sync.OnceValue(func() *spec.Table[command] {
	return spec.NewTable([]command{
		own("ECHO", "message", func(_ *host, args [][]byte, w *resp.Writer) error {
			w.Bulk(args[1])
			return nil
		}),
		own("PING", "[message]", func(_ *host, args [][]byte, w *resp.Writer) error {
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
		publish("PUBLISH", "channel message", false),
		publish("SPUBLISH", "shardchannel message", true),
		own("SELECT", "index", (*host).selectDB),
		own("TIME", "", (*host).time),
	}, func(c *command) *spec.Command { return &c.Command.Command })
})

// redisCommands are the names of Redis's commands.
var redisCommands = sync.OnceValue(spec.Redis72)

// findOwn returns one of these commands. The error tells commands of Redis that scripts cannot
// call from unknown ones.
func findOwn(args [][]byte) (*command, error) {
	if c, ok := ownTable().Get(args[0]); ok {
		if !c.Accepts(len(args)) {
			return nil, errScriptArity
		}
		return c, nil
	}
	if slices.Contains(redisCommands(), strings.ToLower(string(args[0]))) {
		return nil, errNotFromScript
	}
	return nil, errNotInScripts
}

// message is what a script has published. It waits for the script's end, because a limit may undo it.
type message struct {
	shard            bool
	channel, payload []byte
}

// messageSize is what a message takes besides its bytes.
const messageSize = 128

// publish declares PUBLISH or SPUBLISH. The node that proposed the script sends the message on the
// way of all others, so that they have one order. The nodes have to agree on the reply, so it is 0.
func publish(name, syntax string, shard bool) command {
	c := own(name, syntax, func(h *host, args [][]byte, w *resp.Writer) error {
		h.published += len(args[1]) + len(args[2]) + messageSize
		if h.witness() != nil {
			h.messages = append(h.messages, message{shard, bytes.Clone(args[1]), bigcopy.Append([]byte{}, args[2])})
		}
		w.Int(0)
		return nil
	})
	c.Kind = spec.Write
	return c
}

func own(name, syntax string, run ownHandler) command {
	return command{Command: commands.Command{Command: spec.Command{Name: name, Syntax: syntax}}, own: run}
}

// selectDB is SELECT: it counts until the end of the script.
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

// time is TIME. It does not change while a script runs.
func (h *host) time(_ [][]byte, w *resp.Writer) error {
	w.Array(2)
	w.BulkInt(h.now / 1_000_000)
	w.BulkString(strconv.FormatInt(h.now%1_000_000, 10))
	return nil
}
