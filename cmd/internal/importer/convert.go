package importer

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/importer/translate"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp/decimal"
)

// converter translates RDB records, and the replicated commands that follow them, into RaftKV
// commands. Its results are valid until the next call.
type converter struct {
	out *reporter
	// offline is true if commands bypass the Raft log, so that its entry size limit does not apply.
	offline bool
	sharded bool // the destination has several groups
	support
	scratchDir string // see Load.ScratchDir
	// skipped counts the keys and commands that could not be imported.
	skipped int64
	// The currently selected database, and whether a MULTI is open.
	db      int
	inMulti bool

	args     [][]byte
	time     []byte
	payload  []byte
	commands [][][]byte
}

var (
	wordSet, wordPXAT                     = []byte("SET"), []byte("PXAT")
	wordRestore, wordReplace, wordAbsTime = []byte("RESTORE"), []byte("REPLACE"), []byte("ABSTTL")
)

// stepOverhead is an upper bound on the bytes in a step other than the key and its serialized
// value.
const stepOverhead = 1 << 10

// offlineHint tells the user how to load a value that is too large for a log entry.
const offlineHint = "such a key can only be loaded into a new cluster, with raftkv restore --node-id"

// key returns the command that stores the key in r. ok is false if the key is skipped. For a part of a
// long value, the command only serves to check and measure that part; see fanout.putPart.
func (c *converter) key(r *rdb.Record) (_ importstep.Command, ok bool) {
	if r.Part != rdb.Whole && r.Value == nil || !c.accept(r) {
		return importstep.Command{}, false
	}
	c.time = strconv.AppendInt(c.time[:0], r.Expires, 10)
	switch {
	case r.Usage != "" && r.Usage == c.usage && (r.Kind != rdb.String || len(r.Value) <= maxCopiedString):
		c.args = c.appendRestoreWithUsage(c.args[:0], r)
	case r.Kind != rdb.String:
		c.args = append(c.args[:0], wordRestore, r.Key, c.time, r.Value, wordReplace, wordAbsTime)
	case r.Expires == 0:
		c.args = append(c.args[:0], wordSet, r.Key, r.Value)
	default:
		c.args = append(c.args[:0], wordSet, r.Key, r.Value, wordPXAT, c.time)
	}
	return importstep.Command{DB: r.DB, Args: c.args}, true
}

func (c *converter) hasDB(db int) bool { return db < cmp.Or(c.databases, fsm.MaxDatabases) }

func (c *converter) noSuchDatabase() string {
	if c.databases == 0 {
		return fmt.Sprintf("RaftKV has at most %d databases", fsm.MaxDatabases)
	}
	return fmt.Sprintf("the cluster has databases 0 to %d; restart a node with a higher --databases", c.databases-1)
}

// accept reports whether the key in r can be stored. It logs the key, or any part of it, that is
// skipped.
func (c *converter) accept(r *rdb.Record) bool {
	if why := c.refusal(r); why != "" {
		c.skipKey(r.DB, r.Key, why)
		return false
	}
	for _, part := range r.Lost {
		c.skip(r.DB, fmt.Sprintf("part of the key %.200q: %s", r.Key, part))
	}
	if r.Kind == rdb.Stream && r.Part == rdb.Whole {
		c.warnWrongLength(r)
	}
	if c.sharded && isSeries(r) {
		c.checkRules(r)
	}
	return true
}

// refusal returns why the key in r cannot be stored, or "".
func (c *converter) refusal(r *rdb.Record) string {
	switch size := max(r.Size, int64(len(r.Value))); {
	case r.Kind == rdb.String && size > rdb.MaxValue:
		return fmt.Sprintf("string larger than %d MB", rdb.MaxValue>>20)
	case !c.offline && size > int64(maxStepSize-stepOverhead-len(r.Key)):
		return fmt.Sprintf("larger than %d MB; %s", maxStepSize>>20, offlineHint)
	case r.What == rdb.Foreign:
		return r.Why
	case r.Kind == rdb.Module && c.version != 0 && c.version < types.Table().ModuleFrom(r.Module):
		return fmt.Sprintf("its type needs cluster version %d; finalize with raftkv upgrade", types.Table().ModuleFrom(r.Module))
	case !c.hasDB(r.DB):
		return c.noSuchDatabase()
	}
	return ""
}

// warnWrongLength warns about a stream whose stored length RESTORE will correct.
func (c *converter) warnWrongLength(r *rdb.Record) {
	var s *rdb.StreamObject
	err := rdb.DecodeUnlimited(r.Value, func(o *rdb.Object) bool { s = o.Stream; return true })
	if err == nil && s.WrongLength() {
		c.out.printf("Warning: the stream %.200q in database %d has a stored length of %d, but an entry count of %d. Correcting the length to %[4]d.",
			r.Key, r.DB, s.StoredLength, s.Length)
	}
}

func (c *converter) skipKey(db int, key []byte, why string) {
	if key == nil {
		c.skip(db, why)
	} else {
		c.skip(db, fmt.Sprintf("the key %.200q: %s", key, why))
	}
}

func (c *converter) skip(db int, what string) {
	c.skipped++
	c.out.skipped(db, what)
}

// loadCodeCommand returns the command that loads the function library or script in r, if r holds
// either. Scripts are needed because, before Redis 7, the replication stream may call them with
// EVALSHA.
func loadCodeCommand(r *rdb.Record, replace bool) (_ importstep.Command, is bool) {
	var words [][]byte
	switch {
	case r.What == rdb.Aux && string(r.Key) == "lua":
		words = client.Args("SCRIPT", "LOAD")
	case r.What != rdb.Library:
		return importstep.Command{}, false
	case replace:
		words = client.Args("FUNCTION", "LOAD", "REPLACE")
	default:
		words = client.Args("FUNCTION", "LOAD")
	}
	return importstep.Command{Args: append(words, r.Value)}, true
}

// command converts a command from a master or an AOF into zero or more commands for database c.db.
func (c *converter) command(args [][]byte) ([][][]byte, error) {
	switch name := args[0]; {
	case is(name, "SELECT"):
		db, ok := decimal.ParseInt(args[len(args)-1])
		if !ok || db < 0 || db >= 1<<30 {
			return nil, fmt.Errorf("the source selected invalid database %.40q", args[len(args)-1])
		}
		c.db = int(db)
	case is(name, "MULTI"), is(name, "EXEC"):
		c.inMulti = is(name, "MULTI")
	case isNoOp(args):
	default:
		return c.translate(args), nil
	}
	return nil, nil
}

func (c *converter) translate(args [][]byte) [][][]byte {
	var err error
	if c.commands, err = translate.Append(c.commands[:0], args, time.Now().UnixMilli()); err != nil {
		c.skip(c.db, err.Error()) // c.commands may still hold a partial translation
	}
	if !c.hasDB(c.db) && len(c.commands) > 0 && !ignoresSelectedDB(args) {
		c.skip(c.db, fmt.Sprintf("%.40q: %s", args[:min(2, len(args))], c.noSuchDatabase()))
		return nil
	}
	if len(c.commands) == 1 {
		if c.commands[0] = c.withRestorablePayload(c.commands[0]); c.commands[0] == nil {
			return nil
		}
	}
	return c.commands
}

// withRestorablePayload converts the payload of a RESTORE or FUNCTION RESTORE from a newer server.
// It returns nil if the value is skipped, and any other command unchanged.
func (c *converter) withRestorablePayload(args [][]byte) [][]byte {
	switch {
	case is(args[0], "FUNCTION") && is(args[1], "RESTORE"):
		return slices.Concat(args[:2], [][]byte{functionsPayload(args[2])}, args[3:])
	case !is(args[0], "RESTORE") && !is(args[0], "RESTORE-ASKING"):
		return args
	}
	r, err := rdbfile.Inspect(args[3])
	if err != nil {
		return args // the cluster will reject it and count the failure
	}
	if r.DB, r.Key = c.db, args[1]; !c.accept(r) {
		return nil
	}
	return slices.Concat(args[:3], [][]byte{r.Value}, args[4:])
}

// functionsPayload converts a FUNCTION DUMP reply to a version that FUNCTION RESTORE accepts. A
// corrupt dump is returned unchanged.
func functionsPayload(dump []byte) []byte {
	if _, err := rdb.PayloadVersion(dump); err != nil {
		return dump
	}
	return rdb.Reseal(dump)
}

// inSelectedDB binds args to the selected database.
func (c *converter) inSelectedDB(args [][]byte) importstep.Command {
	if !c.hasDB(c.db) { // translate lets only database-independent commands through
		return importstep.Command{Args: args}
	}
	return importstep.Command{DB: c.db, Args: args}
}

// ignoresSelectedDB reports whether a command has the same effect in every database.
func ignoresSelectedDB(args [][]byte) bool {
	return is(args[0], "FLUSHALL") || is(args[0], "SWAPDB") || isCodeCommand(args)
}

func isNoOp(args [][]byte) bool {
	return is(args[0], "PING") || is(args[0], "REPLCONF") || is(args[0], "PUBLISH") || is(args[0], "SPUBLISH")
}

// isCodeCommand reports whether a command changes what all masters of a cluster have in common.
func isCodeCommand(args [][]byte) bool {
	return is(args[0], "FUNCTION") || is(args[0], "SCRIPT") || translate.IsSearch(args[0])
}

func is(word []byte, name string) bool {
	return len(word) == len(name) && bytes.EqualFold(word, []byte(name))
}

var flushFunctions = importstep.Command{Args: [][]byte{[]byte("FUNCTION"), []byte("FLUSH")}}
