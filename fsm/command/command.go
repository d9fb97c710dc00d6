// Package command defines how a data command is declared, and holds what the handlers of several types share:
// argument parsers, prices, memory reservations and effects. It declares no command, and knows no collection type.
//
// A handler validates its arguments in the same order as Redis, operates on a View or Txn, and writes the reply.
// It knows nothing about connections, the log or the system clock.
package command

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Args are the arguments of a call, already checked for arity. Args[0] is the command name and
// Args[1] the subcommand name, if any.
type Args [][]byte

// Command is a declaration together with its handler. Exactly one of Read, Write, Script, Plain,
// InMachine and Sub is set.
//
// Handlers return errors of type resp.Error; on error the caller must discard any partial reply.
// The Writer may be nil. A resp.LimitError must be returned before the first write, and must not
// depend on the Writer.
type Command struct {
	spec.Command
	// From is the cluster version that introduced the command, or 0 if it has always existed.
	From uint64
	// Read is the handler of a read-only command.
	Read func(*keyspace.View, Args, *resp.Writer) error
	// Write is the handler of a command that may modify the keyspace.
	Write func(*keyspace.Txn, Args, *resp.Writer) error
	// Effects describes how a Write command is propagated to Redis replicas.
	Effects Effect
	// Grows predicts how many bytes a call may add to the keyspace beyond its arguments, by copying
	// or zero-filling. nil means none. The leader uses it to enforce maxmemory (see
	// Machine.Growth). For a command with a source key, Apply also compares it with the entry's
	// capacity, so it must be identical on every replica and may change only with the cluster version.
	Grows func(*keyspace.View, Args) int64
	// GrowsAgain, if set, reports whether repeating a call adds the result of Grows each time. By default a forecast
	// counts the growth of a key once, as befits padding or a change of encoding.
	GrowsAgain func(Args) bool
	// Bytewise marks a command that combines its source keys byte by byte. A forecast expects its result to be as long
	// as the longest source, and to cost far less per byte than a collection does.
	Bytewise bool
	// Expands is set for commands whose result can be far larger than both the arguments and the
	// keyspace. It estimates the bytes that a call adds. A call whose estimate exceeds
	// fsm.MaxGrowth is rejected, so the estimate must be tight and identical on every replica. The
	// function charges for its own work with View.Spend.
	Expands func(*keyspace.View, Args) int64
	// ParseMemory returns the bytes needed to parse a call's arguments, such as a filter or a path. That memory is
	// reserved before a handler or a growth estimate runs. The amount decides whether a logged command fails, so
	// changing it requires a new cluster version. The default is AnyGrammar, except in commands that are older than
	// feature.ReservedMemory.
	ParseMemory func(Args) int
	// LooksUp is set for a command that uses keys which it does not declare. It looks up the keys that a call is likely
	// to use, so that their values can be read from disk in advance.
	LooksUp func(*keyspace.View, Args)
	// Preloads is set for a command that may need many cold pages of a long value for a short reply. The function adds
	// the pages that it can identify without disk reads to View.Cold. If finding the pages takes a search, it returns
	// a callback, which searches after the View has ended. It adds the number of pages or entries that it visits to
	// View.Steps. inTransaction is set if the call will have an undo log.
	Preloads func(v *keyspace.View, args Args, inTransaction bool) func(*cold.Hold)
	// OneValueAtATime marks a multi-key command that is done with each value before it looks up the next. Such a
	// command reserves memory only for the largest value that may be cold. Changing the flag therefore requires a new
	// cluster version.
	OneValueAtATime bool
	// Repeats is set for Write commands whose work is multiplied by repeating an argument. Complete makes
	// the handler skip or limit that work; see WithoutRepeats.
	Repeats *Repeats
	// OnlyDeletes marks a Write command that no limit can fail, and whose total work is bounded by its
	// arguments and the data. A transaction in which only such commands remain needs no undo log.
	OnlyDeletes bool
	// Prefixes, if set, returns the key prefixes of the search indexes that a call concerns, and
	// the access to them that it needs. Apply checks them, because they depend on the state.
	Prefixes func(*keyspace.View, Args) ([]string, permission.Access)
	// Query is set for a Read command that finds its keys by their contents. Complete derives Reach and
	// ChecksPrefixes from it.
	Query *Query
	// DropsDocuments, if set, reports whether a call that has succeeded began to delete the documents of the index
	// in its first argument. The command must be in the category dangerous.
	DropsDocuments func(*keyspace.Txn, Args) bool
	// Steps is the fixed cost of a command with a Plain handler, which has no View to charge its
	// work to.
	Steps int
	// LegacySteps, if set, estimates the cost of a call in cluster versions before feature.FullStepCosts.
	LegacySteps func(*Command, *keyspace.View, Args) int
	// CountVisits, if set, implements Visits. By default a call visits all members of its keys.
	CountVisits func(*Command, *keyspace.View, Args) int
	// Selects, if set, returns how many members a call visits in its only key, whose value is large. It may
	// return anything for an invalid call.
	Selects func(*Command, *keyspace.View, keyspace.Entry, Args) int
	// Unbounded, if set, reports whether ReplySize must assume the worst for a call of a Read command.
	Unbounded func(Args) bool
	// RepliesWhole marks a Read command whose reply can be as large as its values, however few members it visits.
	RepliesWhole bool
	// WritesInRedis marks a Read command that Redis treats as a write. A read-only script may not call it.
	WritesInRedis bool
	// Use predicts what a call does with argument 1, for prefetching. Complete adds keyspace.Writes, and the
	// table of types adds keyspace.InCollection.
	Use keyspace.Use
	// Unblocks, if set, estimates how many blocked clients a call of a Write command can serve per key.
	Unblocks func(*Command, Args) int
	// Waits returns what a blocking call waits for when it finds no data. ok is false if the call
	// would not block, for example because its arguments are invalid. It is nil for non-blocking
	// commands.
	Waits func(args Args, maxTimeout int64) (w Wait, ok bool)
	// Plain is the handler of a command that uses no keys. For HELP subcommands it is filled in by
	// Complete.
	Plain func(Args, *resp.Writer) error
	// Script is the handler of a command that runs or manages scripts.
	Script func(*script.Context, Args, *resp.Writer) error
	// Reads marks a Script handler as read-only.
	Reads bool
	// FlipsKind, if set, reports whether a particular call of a Script command must be treated as
	// the opposite of its declared Kind. A write becomes a read if its script is read-only, and a
	// read becomes a write if it must first add a new script to the cache.
	FlipsKind func(script.Registry, Args) bool
	// InMachine marks a command that goes through the Raft log but has no handler here, because
	// fsm.Machine executes it directly.
	InMachine bool
	// Sub lists the subcommands of a container command such as XGROUP.
	Sub []Command
	// Fallback, if set, holds the read-only handlers to use while the cluster version is below
	// From or Changed. They reply as older binaries do.
	Fallback *Command
	// Changed, if set, is the cluster version in which a subcommand replaced its Fallback.
	Changed uint64
}

// WithMinVersion raises the From field of every command in list to at least version.
func WithMinVersion(version uint64, list []Command) []Command {
	for i := range list {
		list[i].From = max(list[i].From, version)
	}
	return list
}

// WithEach returns a copy of list in which set has changed every command and subcommand.
func WithEach(list []Command, set func(*Command)) []Command {
	list = slices.Clone(list)
	for i := range list {
		set(&list[i])
		list[i].Sub = WithEach(list[i].Sub, set)
	}
	return list
}

// Always is Command.GrowsAgain for a command of which every call adds data.
func Always(Args) bool { return true }

// HelpSubcommand declares the HELP subcommand of a container command. Its reply quotes the Syntax
// and Summary of every subcommand, and scripts can call it, so changing those texts requires a new
// cluster version.
func HelpSubcommand(group spec.Group, since string) Command {
	return Command{Command: spec.Command{
		Name: "HELP", Group: group, Flags: spec.Loading | spec.Stale,
		Since: since, Cost: "O(1)", Summary: "Lists the subcommands.",
	}}
}

// Complete fills in the fields that derive from the handler: Kind, Container and Subcommands. Call it once.
func (c *Command) Complete() {
	switch {
	case c.Read != nil, c.Script != nil && c.Reads:
		c.Kind = spec.Read
	case c.Write != nil, c.Script != nil, c.InMachine:
		c.Kind = spec.Write
		c.Use |= keyspace.Writes
	default:
		c.Kind = spec.Session
	}
	if c.DeriveReach(); c.Query != nil {
		c.Reach, c.ChecksPrefixes = spec.AllGroups, true
	}
	if c.Repeats != nil {
		c.Write = c.limitRepeats()
	}
	c.reserveParsing()
	if c.Fallback != nil {
		before := *c.Fallback
		before.Command = c.Command
		before.Complete()
		c.Fallback = &before
	}
	c.Sub = slices.Clone(c.Sub) // the declaration may be shared
	for i := range c.Sub {
		sub := &c.Sub[i]
		sub.Container, sub.From = c.Name, max(sub.From, c.From)
		sub.Complete()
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
