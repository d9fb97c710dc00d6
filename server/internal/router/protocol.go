package router

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/auth"
)

// A router speaks RESP to a routed session: the client's own commands, and these operations. No command's name starts
// with OpPrefix. The names and arguments are a wire format, and DESIGN.md describes them.
const (
	OpPrefix = '@'

	// These have no reply.
	OpAs     = "@as"     // user name settings
	OpFor    = "@for"    // milliseconds
	OpMulti  = "@multi"  // [db key version ...]
	OpNext   = "@next"   // db proto
	OpFeed   = "@feed"   // [Filtered] kind
	OpFilter = "@filter" // subscriptions
	OpStay   = "@stay"

	OpExec    = "@exec"
	OpWatch   = "@watch"   // key [key ...]
	OpResolve = "@resolve" // command [arg ...]
	OpHeld    = "@held"    // slot [command [arg ...]]
	OpStats   = "@stats"
	OpScript  = "@script" // sha1
	OpRole    = "@role"
	OpSync    = "@sync" // [channel]
)

// Filtered is an optional argument of OpFeed. It means that the router can report its subscriptions with OpFilter. An
// older node ignores it.
const Filtered = "filtered"

// The replies to OpRole.
const (
	RoleFollower = iota
	RoleLeader
	RoleStopping // the node is about to shut down
)

// RefusalPrefix replaces the "-" of an error that the session, rather than the command, has produced. A script can
// return any error text, even after it has written, so the text alone cannot show that a retry is safe.
const RefusalPrefix = '?'

// Goodbye is the last output of a routed session that ends in good order. No unanswered command has run.
const Goodbye = "?BYE\r\n"

// ErrMustBlock refuses a blocking command of a Caller with NoWait. Like any refusal, it also covers the later commands.
const ErrMustBlock resp.Error = "MUSTBLOCK the command has no data yet"

// A Caller is the state of the client that a command depends on.
type Caller struct {
	Login     auth.Credentials
	Name      string `json:"-"`
	DB, Proto int
	Level     api.Level
	NoTouch   bool `json:",omitempty"`
	NoBlock   bool `json:",omitempty"` // blocking commands return at once, as over HTTP
	NoWait    bool `json:",omitempty"` // a blocking command that must wait gets ErrMustBlock instead
	// ReportsReads asks for the keys that a script reads without declaring them. An older node ignores it.
	ReportsReads bool `json:",omitempty"`
	// Age is how many milliseconds ago the command arrived at the client's node. It is set only for a command whose
	// effect depends on its arrival time. An older node ignores it.
	Age int64 `json:",omitempty"`
}

func (c *Caller) encode(w *resp.Writer) {
	settings, _ := json.Marshal(c) // it holds only numbers and booleans; names may be binary, and go separately
	writeOp(w, OpAs, []byte(c.Login.User), []byte(c.Name), settings)
}

// DecodeCaller parses a call of OpAs.
func DecodeCaller(args [][]byte) (c Caller, err error) {
	if len(args) != 4 {
		return c, errMalformed
	}
	err = json.Unmarshal(args[3], &c)
	c.Login.User, c.Name = string(args[1]), string(args[2])
	return c, err
}

// A Transaction is the data commands of an EXEC.
type Transaction struct {
	Watches  []api.Watch
	Commands []Queued
}

// A Queued is one command of a Transaction.
type Queued struct {
	Args      [][]byte
	DB, Proto int // Proto is 0 for that of the Caller
}

func (t *Transaction) encode(w *resp.Writer, db int) {
	var args [][]byte
	for _, watch := range t.Watches {
		args = append(args, number(watch.DB), watch.Key, strconv.AppendUint(nil, watch.Version, 10))
	}
	writeOp(w, OpMulti, args...)
	proto := 0
	for _, q := range t.Commands {
		if q.DB != db || q.Proto != proto {
			db, proto = q.DB, q.Proto
			writeOp(w, OpNext, number(db), number(proto))
		}
		writeCommand(w, q.Args)
	}
	writeOp(w, OpExec)
}

// DecodeWatches parses the arguments of OpMulti. The result does not refer to args.
func DecodeWatches(args [][]byte) (watches []api.Watch, err error) {
	for watch := range slices.Chunk(args, 3) {
		if len(watch) < 3 {
			return nil, errMalformed
		}
		db, dbErr := strconv.Atoi(string(watch[0]))
		version, versionErr := strconv.ParseUint(string(watch[2]), 10, 64)
		if dbErr != nil || versionErr != nil {
			return nil, errMalformed
		}
		watches = append(watches, api.Watch{DB: db, Key: bytes.Clone(watch[1]), Version: version})
	}
	return watches, nil
}

var errMalformed = errors.New("malformed message between groups")

func number[T int | int64](n T) []byte { return strconv.AppendInt(nil, int64(n), 10) }

// op returns the arguments of a call of an operation.
func op(name string, args ...[]byte) [][]byte { return append([][]byte{[]byte(name)}, args...) }

func writeOp(w *resp.Writer, name string, args ...[]byte) { writeCommand(w, op(name, args...)) }

func writeCommand(w *resp.Writer, args [][]byte) {
	w.Array(len(args))
	for _, a := range args {
		w.Bulk(a)
	}
}
