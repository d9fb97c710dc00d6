package commands

import (
	"encoding/binary"
	"strings"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// Effect derives the effects of a write: commands that reproduce it on a replica, at any later time
// and in any Redis version (see fsm/backlog/DESIGN.md). Changing what is emitted requires a new
// backlog.Form.
type Effect struct {
	// emit emits the effects of a call that changed the keyspace.
	state func(*keyspace.Txn, Args)
	// fields makes the Txn track which hash fields the call changes.
	fields bool
}

// effects has every command that writes keys. A subcommand may go by its container's name.
var effects = []struct {
	Effect
	names string
}{
	{Effect{state: asGiven}, `APPEND DECR DECRBY INCR INCRBY MSET MSETNX SETNX SETRANGE BITFIELD BITOP SETBIT PFADD
		HINCRBY HMSET HSET HSETNX
		LINSERT LMOVE LPOP LPUSH LPUSHX LREM LSET LTRIM RPOP RPOPLPUSH RPUSH RPUSHX
		SADD SDIFFSTORE SINTERSTORE SMOVE SREM SUNIONSTORE
		GEOADD ZADD ZDIFFSTORE ZINCRBY ZPOPMAX ZPOPMIN ZREM ZREMRANGEBYRANK ZREMRANGEBYSCORE
		XACK XDEL XGROUP XSETID
		COPY FLUSHALL FLUSHDB MOVE RENAME RENAMENX SWAPDB`},
	// What these store depends on the order in a table, on rounding, on the locale or on the version.
	{Effect{state: asValues}, `GEORADIUS GEORADIUSBYMEMBER GEOSEARCHSTORE PFDEBUG PFMERGE SORT ZINTERSTORE ZRANGESTORE ZUNIONSTORE`},
	{Effect{state: asValues}, `DEL GETDEL UNLINK`}, // a DEL for each key that existed
	// Their handlers call Txn.Effect.
	{Effect{state: func(*keyspace.Txn, Args) {}}, `SPOP XAUTOCLAIM XCLAIM XREADGROUP ZREMRANGEBYLEX`},
	{Effect{state: asFields, fields: true}, `HDEL HEXPIRE HEXPIREAT HGETDEL HGETEX HINCRBYFLOAT HPERSIST HPEXPIRE HPEXPIREAT HSETEX`},
	{Effect{state: asDeadline}, `EXPIRE EXPIREAT GETEX PERSIST PEXPIRE PEXPIREAT`},
	{Effect{state: asSet(2)}, `GETSET SET`},
	{Effect{state: asSet(3)}, `PSETEX SETEX`},
	{Effect{state: asSum}, `INCRBYFLOAT`},
	{Effect{state: asRestore}, `RESTORE RESTORE-ASKING`},
	{Effect{state: asPop("LPOP")}, `BLPOP`},
	{Effect{state: asPop("RPOP")}, `BRPOP`},
	{Effect{state: asPop("ZPOPMAX")}, `BZPOPMAX`},
	{Effect{state: asPop("ZPOPMIN")}, `BZPOPMIN`},
	{Effect{state: asPopOfMany(1)}, `LMPOP ZMPOP`},
	{Effect{state: asPopOfMany(2)}, `BLMPOP BZMPOP`},
	{Effect{state: withoutTimeout("LMOVE")}, `BLMOVE`},
	{Effect{state: withoutTimeout("RPOPLPUSH")}, `BRPOPLPUSH`},
	{Effect{state: asXAdd}, `XADD`},
	{Effect{state: asXTrim}, `XTRIM`},
}

// Effect returns how the command's effects are made. If nobody has said so, known is false, and
// they are the new values of its keys: that is always right, but may be slow.
func (c *Command) Effect() (e Effect, known bool) {
	if c.Write == nil {
		return e, false
	}
	for _, row := range effects {
		for name := range strings.FieldsSeq(row.names) {
			if name == c.Name && c.Container == "" || name == c.Container {
				return row.Effect, true
			}
		}
	}
	return Effect{state: asValues}, false
}

// Begin must precede each call whose effects are recorded.
func (e Effect) Begin(t *keyspace.Txn) { t.Effects().Begin(e.fields) }

// End writes the effects of a call to the backlog. err is the handler's result.
func (e Effect) End(t *keyspace.Txn, args Args, err error) {
	gathered := t.Effects()
	switch {
	case !gathered.Changed():
	case err != nil: // partial write, such as PFADD on a corrupt value
		gathered.Retract()
		asValues(t, args)
	default:
		e.state(t, args)
	}
	gathered.End()
}

// emitVerbatim repeats the command, unless it names a key that is absent here but may still exist
// on a replica.
func asGiven(t *keyspace.Txn, args Args) {
	if t.Effects().Hidden() {
		asValues(t, args)
		return
	}
	t.Effects().Repeat(t.DB(), args)
}

// emitDeadline emits the current deadline of the first key.
func asDeadline(t *keyspace.Txn, args Args) {
	switch e, ok := t.Get(args[1]); {
	case !ok:
		asValues(t, args)
	case e.ExpireAt() == 0:
		t.Effect("PERSIST", args[1], e.Type())
	default:
		t.Effect("PEXPIREAT", args[1], e.Type()).Int(t.ByWall(e.ExpireAt()))
	}
}

// asSet is the effect of a command that stores args[value] as a string.
func asSet(value int) func(*keyspace.Txn, Args) {
	return func(t *keyspace.Txn, args Args) {
		if len(args) == 3 && len(args[0]) == len("SET") {
			t.Effects().Repeat(t.DB(), args)
		} else if e, ok := t.Get(args[1]); ok {
			stateString(t, e, args[value])
		} else {
			asValues(t, args)
		}
	}
}

// emitFloatSum emits the result of INCRBYFLOAT, because a replica's arithmetic depends on its CPU.
func asSum(t *keyspace.Txn, args Args) {
	text, _, _ := t.String(args[1])
	t.Effect("SET", args[1], keyspace.String).Arg(whole(text)).Word("KEEPTTL")
}

// emitRestoreCall forwards the payload if Redis 7.0 can read it, and emits the new value otherwise.
func asRestore(t *keyspace.Txn, args Args) {
	const trailer, lastType = 2 + 8, 19 // version and checksum; RDB_TYPE_STREAM_LISTPACKS_2
	payload := args[3]
	e, ok := t.Get(args[1])
	if !ok || payload[0] > lastType || binary.LittleEndian.Uint16(payload[len(payload)-trailer:]) > rdb.Version {
		asValues(t, args)
		return
	}
	stateRestore(t, e, payload)
}

// asPop is the effect of a command that pops from its first non-empty key.
func asPop(name string) func(*keyspace.Txn, Args) {
	return func(t *keyspace.Txn, _ Args) { statePop(t, name) }
}

func statePop(t *keyspace.Txn, name string) *keyspace.Effects {
	from := t.Effects().Written()[0]
	return t.Effect(name, from.Key, from.Type)
}

// asMultiPop is the effect of LMPOP, ZMPOP and their blocking forms. numKeys is the index of the
// numkeys argument.
func asPopOfMany(numKeys int) func(*keyspace.Txn, Args) {
	return func(t *keyspace.Txn, args Args) {
		n, _ := integer(args[numKeys])
		rest, name := args[numKeys+1+int(n):], "LPOP"
		switch {
		case is(rest[0], "RIGHT"):
			name = "RPOP"
		case is(rest[0], "MIN"):
			name = "ZPOPMIN"
		case is(rest[0], "MAX"):
			name = "ZPOPMAX"
		}
		if e := statePop(t, name); len(rest) > 1 {
			e.Arg(rest[2]) // the COUNT value
		}
	}
}

// withoutTimeout is the effect of a blocking command that equals the named command plus a trailing
// timeout.
func withoutTimeout(name string) func(*keyspace.Txn, Args) {
	word := []byte(name)
	return func(t *keyspace.Txn, args Args) {
		var plain [5][]byte
		t.Effects().Repeat(t.DB(), append(append(plain[:0], word), args[1:len(args)-1]...))
	}
}
