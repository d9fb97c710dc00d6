// Package translate converts commands from a Redis or Valkey replication stream or AOF into
// commands that RaftKV supports. It sees one command at a time and has no access to the data.
//
// A server propagates only commands that changed something. A condition on the whole command, such
// as IFEQ, is therefore known to have held and can be dropped.
package translate

import (
	"bytes"
	"fmt"
	"strconv"
	"sync"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// declared returns an empty state machine used only to look up command declarations. It belongs to no
// cluster, so it includes the commands of every cluster version. Only an import should pay for creating it.
var declared = sync.OnceValue(fsm.New)

// Error reports a command that has no exact equivalent in RaftKV.
type Error struct {
	Command string // upper case
	Key     []byte // the first key, or nil
	Reason  string
}

func (e *Error) Error() string {
	if e.Key == nil {
		return fmt.Sprintf("the command %.60q cannot be imported: %s", e.Command, e.Reason)
	}
	return fmt.Sprintf("the command %.60q on the key %.200q cannot be imported: %s", e.Command, e.Key, e.Reason)
}

// Append appends to dst zero or more commands that have the same effect as args when executed
// atomically. They may share memory with args, which is not modified. now is the source's time in
// Unix milliseconds.
//
// A non-nil error is an *Error; any commands appended along with it are a partial translation. The
// caller must handle SELECT, MULTI, EXEC, PING, REPLCONF and pub/sub messages itself.
func Append(dst [][][]byte, args [][]byte, now int64) ([][][]byte, error) {
	if len(args) > 0 && IsSearch(args[0]) {
		return appendDeclared(dst, plainSearch(args))
	}
	r, special := ruleFor(args)
	if !special || len(args) < r.minArgs {
		return appendDeclared(dst, args)
	}
	more, reason := r.apply(dst, args, now)
	if reason != "" && more == nil {
		return dst, refuse(args, reason)
	}
	for _, c := range more[len(dst):] {
		if _, err := declared().Lookup(c); err != nil {
			return dst, refuse(args, malformed)
		}
	}
	if reason != "" {
		return more, refuse(args, reason)
	}
	return more, nil
}

func appendDeclared(dst []command, args command) ([]command, error) {
	c, err := declared().Lookup(args)
	switch {
	case err != nil && len(args) > 0 && bytes.ContainsRune(args[0], '.'):
		return dst, refuse(args, "RaftKV does not support this command of a module")
	case err != nil:
		return dst, refuse(args, "unknown command or wrong number of arguments")
	case c.Group == spec.RaftGroup || c.Prefix != nil:
		return dst, refuse(args, "it is specific to RaftKV")
	case c.Kind != spec.Write: // Redis propagates PFCOUNT when it updates the cached count
		return dst, nil
	}
	return append(dst, args), nil
}

// Keys appends the keys of a command, translated or not, to dst. For an unknown command, such as a
// module's, it assumes that the first argument is the key.
func Keys(dst [][]byte, args [][]byte) [][]byte {
	c, err := declared().Lookup(args)
	if err != nil {
		if len(args) > 0 && IsSearch(args[0]) {
			return dst
		}
		if r, _ := ruleFor(args); r.keys != nil {
			return r.keys(dst, args)
		}
		return append(dst, args[min(1, len(args)):min(2, len(args))]...)
	}
	var buf [8]spec.KeyPos
	found, _ := spec.Keys(buf[:0], c, args)
	for _, k := range found {
		dst = append(dst, args[k.Pos])
	}
	return dst
}

func refuse(args [][]byte, reason string) error {
	e := &Error{Reason: reason}
	if len(args) > 0 {
		e.Command = spec.Upper(args[0])
	}
	if keys := Keys(nil, args); len(keys) > 0 {
		e.Key = append([]byte{}, keys[0]...)
	}
	return e
}

// command is a command name followed by its arguments.
type command = [][]byte

// rule describes how to translate one command.
type rule struct {
	minArgs int // minimum len(args) for calling apply
	// apply appends the translation to dst. A non-empty reason explains why the translation is
	// missing or partial.
	apply func(dst []command, args command, now int64) (more []command, reason string)
	keys  func(dst [][]byte, args command) [][]byte // extracts the keys; if nil, they come from the command's declaration, or default to the first argument
}

// malformed is the reason given for arguments that no real server would send.
const malformed = "its arguments are malformed"

// noFieldsets is the reason given for HIMPORT, which Redis 8.10 propagates as RESTORE.
const noFieldsets = "it depends on a fieldset of the source's client: import again when no client uses HIMPORT"

// rules lists the commands that may need rewriting.
var rules = map[string]rule{
	"EXPIRE": {minArgs: 3, apply: absoluteExpire("PEXPIREAT", 1000)}, "PEXPIRE": {minArgs: 3, apply: absoluteExpire("PEXPIREAT", 1)},
	"SETEX": {minArgs: 4, apply: setWithTTL(1000)}, "PSETEX": {minArgs: 4, apply: setWithTTL(1)},
	"RESTORE": {minArgs: 4, apply: restore}, "RESTORE-ASKING": {minArgs: 4, apply: restore},
	"SET": {minArgs: 3, apply: set}, "MSETEX": {minArgs: 4, apply: msetex},
	"DELEX": {minArgs: 2, apply: del}, "DELIFEQ": {minArgs: 3, apply: del},
	"BITOP":  {minArgs: 4, apply: bitop},
	"HSETEX": {minArgs: 6, apply: hsetex}, "HPEXPIREAT": {minArgs: 6, apply: hpexpireat},
	"XADD": {minArgs: 5, apply: xadd}, "XTRIM": {minArgs: 4, apply: xtrim},
	"EVAL":   {minArgs: 3, apply: eval},
	"LMOVEM": {minArgs: 5, apply: lmovem, keys: moveKeys}, "BLMOVEM": {minArgs: 6, apply: blmovem, keys: moveKeys},
	"HIMPORT": {apply: unsupported(noFieldsets)},
	"ZMOVE":   {minArgs: 4, apply: zmove, keys: moveKeys}, "ZMOVEMEMBER": {minArgs: 6, apply: zmovemember, keys: moveKeys},
	"SADDEX": {minArgs: 5, apply: saddex}, "SPEXPIREAT": {apply: unsupported(noMemberExpiry)}, "SPERSIST": {apply: drop},
	"BLESS":  {minArgs: 3, apply: bless, keys: blessKeys},
	"SFLUSH": slotRule, "TRIMSLOTS": slotRule, "CLUSTER": slotRule,
}

// slotRule rejects the commands that a Redis Cluster propagates when it migrates or flushes whole
// slots.
var slotRule = rule{
	apply: unsupported("it affects whole slots: import again when no slots are migrating"),
	keys:  func(dst [][]byte, _ command) [][]byte { return dst },
}

func ruleFor(args command) (r rule, ok bool) {
	var name [len("RESTORE-ASKING")]byte
	if len(args) == 0 || len(args[0]) > len(name) {
		return r, false
	}
	for i, b := range args[0] {
		if 'a' <= b && b <= 'z' {
			b -= 'a' - 'A'
		}
		name[i] = b
	}
	r, ok = rules[string(name[:len(args[0])])]
	return r, ok
}

func drop(dst []command, _ command, _ int64) ([]command, string) { return dst, "" }

func unsupported(reason string) func([]command, command, int64) ([]command, string) {
	return func([]command, command, int64) ([]command, string) { return nil, reason }
}

// is reports whether word equals one of names, ignoring case.
func is(word []byte, names ...string) bool {
	for _, name := range names {
		if len(word) == len(name) && bytes.EqualFold(word, []byte(name)) {
			return true
		}
	}
	return false
}

func newCommand(name string, args ...[]byte) command { return append(command{[]byte(name)}, args...) }

// countedArgs reads a count n at args[at] and returns the n*width words that follow it.
func countedArgs(args command, at, width int) (words [][]byte, ok bool) {
	if at >= len(args) {
		return nil, false
	}
	n, ok := decimal.ParseInt(args[at])
	if rest := args[at+1:]; ok && n > 0 && n <= int64(len(rest)/width) {
		return rest[:int(n)*width], true
	}
	return nil, false
}

// expiresAt converts a TTL to a Unix time in milliseconds. unit is the length of one TTL unit in
// milliseconds.
func expiresAt(now int64, ttl []byte, unit int64) (at []byte, ok bool) {
	n, ok := decimal.ParseInt(ttl)
	if !ok || n > (1<<63-1-now)/unit {
		return nil, false
	}
	return strconv.AppendInt(nil, now+max(n, 0)*unit, 10), true
}
