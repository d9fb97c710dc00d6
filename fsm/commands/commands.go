// Package commands has the data commands: a declaration and a handler for each. The files
// follow Redis's command groups. A handler checks its arguments in the same order as
// Redis, works on a View or a Txn, and writes its reply. It knows no connections, no log
// and no clock.
package commands

import (
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Args are a command's arguments. Args[0] is its name; for a subcommand, so is Args[1].
// Their number has been checked.
type Args [][]byte

// Command is a declaration with its handler. Exactly one of Read, Write, Script, Plain,
// Own and Sub is set. Handlers return errors of type resp.Error. The caller must then remove what the
// handler has written. The Writer may be nil.
type Command struct {
	spec.Command
	// From is the cluster version that introduced the command. Below it the command does
	// not exist. 0 means that it has always existed.
	From uint64
	// Read is the handler of a command that changes nothing.
	Read func(*keyspace.View, Args, *resp.Writer) error
	// Write is the handler of a command that may change something.
	Write func(*keyspace.Txn, Args, *resp.Writer) error
	// Grows returns, before the command runs, how many bytes it may add to the keyspace
	// besides its arguments: what it copies or fills with zeros. nil means none. Redis
	// has nothing like it. The leader needs it to keep to maxmemory (see Machine.Growth).
	Grows func(*keyspace.View, Args) int64
	// Expands is set if the command's result can be far larger than both its arguments and the
	// keyspace. It returns roughly how many bytes the call will add, without overestimating much,
	// and the same on every replica: a call that exceeds fsm.MaxGrowth is rejected. It reports its
	// own work with View.Spend.
	Expands func(*keyspace.View, Args) int64
	// Steps is the price of a Plain command, whose handler has no View to report its work to.
	Steps int
	// Waits says what a call of a blocking command waits for if it finds nothing. longest is
	// the longest timeout. ok is false if this call would not wait, also because of wrong
	// arguments. nil means that the command never waits.
	Waits func(args Args, longest int64) (w Wait, ok bool)
	// Plain is the handler of a command that uses no keys. HELP gets one automatically,
	// which lists its container's subcommands.
	Plain func(Args, *resp.Writer) error
	// Script is the handler of a command that runs scripts or keeps them.
	Script func(*script.Context, Args, *resp.Writer) error
	// Reads says of such a command that it changes nothing.
	Reads bool
	// Turns says that a call of such a command is of the other Kind: a write whose script only
	// reads, or a read that brings a new script. nil means that this cannot be.
	Turns func(script.Catalog, Args) bool
	// Own says that the Machine runs the command itself, in the log.
	Own bool
	// Sub are the subcommands of a container.
	Sub []Command
	// Before, if set, has the handlers that answer while the cluster's version is below From,
	// as older programs do. They change nothing.
	Before *Command
}

// All returns all data commands, with Kind, Container and Subcommands set.
func All() []Command {
	var all []Command
	for _, group := range [][]Command{
		stringCommands(), hashCommands(), listCommands(), setCommands(), zsetCommands(), from(3, streamCommands()), geoCommands(), bitmapCommands(),
		hyperLogLogCommands(), genericCommands(), serverCommands(), scriptingCommands(), functionCommands(), debugCommands(), onceCommands(),
		importCommands(),
	} {
		all = append(all, group...)
	}
	for i := range all {
		all[i].complete()
	}
	return all
}

// from sets the cluster version that introduced these commands.
func from(version uint64, list []Command) []Command {
	for i := range list {
		list[i].From = version
	}
	return list
}

// complete sets the fields that follow from the kind of handler.
func (c *Command) complete() {
	switch {
	case c.Read != nil, c.Script != nil && c.Reads:
		c.Kind = spec.Read
	case c.Write != nil, c.Script != nil, c.Own:
		c.Kind = spec.Write
	default:
		c.Kind = spec.Session
	}
	if c.Before != nil {
		before := *c.Before
		before.Command = c.Command
		before.complete()
		c.Before = &before
	}
	c.Sub = append([]Command(nil), c.Sub...) // a copy, because All may be called again
	for i := range c.Sub {
		sub := &c.Sub[i]
		sub.Container = c.Name
		sub.complete()
		c.Subcommands = append(c.Subcommands, sub.Command)
	}
	for i := range c.Sub {
		if sub := &c.Sub[i]; sub.Name == "HELP" {
			container := c.Command
			sub.Steps = 200 * len(c.Sub)
			sub.Plain = func(_ Args, w *resp.Writer) error {
				spec.WriteHelp(w, &container)
				return nil
			}
		}
	}
}
