package resp

import (
	"fmt"
	"strings"
)

// Error is the text of an error reply, starting with the error code and without the leading "-".
// Handlers return it as a Go error.
type Error string

func (e Error) Error() string { return string(e) }

// LimitError is the error reply of a command that Redis would run, but that exceeds one of our own
// limits. Unlike other errors, it aborts and rolls back the transaction or script around the command.
type LimitError string

func (e LimitError) Error() string { return string(e) }

// Unwrap returns the reply as an Error.
func (e LimitError) Unwrap() error { return Error(e) }

// ErrWorkingMemory refuses a command whose temporary data or reply would exceed a node's memory limit.
const ErrWorkingMemory LimitError = "OOM command not allowed when it or its reply needs more memory than the node has free (see memory_limit in INFO)."

// General errors, with the texts of Redis 7.0 and 7.2.
const (
	ErrSyntax           Error = "ERR syntax error"
	ErrNotInteger       Error = "ERR value is not an integer or out of range"
	ErrNotFloat         Error = "ERR value is not a valid float"
	ErrOverflow         Error = "ERR increment or decrement would overflow"
	ErrNaNOrInf         Error = "ERR increment would produce NaN or Infinity"
	ErrNoSuchKey        Error = "ERR no such key"
	ErrSameObject       Error = "ERR source and destination objects are the same"
	ErrDBRange          Error = "ERR DB index is out of range"
	ErrInvalidCursor    Error = "ERR invalid cursor"
	ErrStringTooLong    Error = "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
	ErrWrongType        Error = "WRONGTYPE Operation against a key holding the wrong kind of value"
	ErrMaxClients       Error = "ERR max number of clients reached"
	ErrNoAuth           Error = "NOAUTH Authentication required."
	ErrWrongPass        Error = "WRONGPASS invalid username-password pair or user is disabled."
	ErrNoPassSet        Error = "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
	ErrNoProto          Error = "NOPROTO unsupported protocol version"
	ErrNestedMulti      Error = "ERR MULTI calls can not be nested"
	ErrExecWithoutMulti Error = "ERR EXEC without MULTI"
	ErrDiscardNoMulti   Error = "ERR DISCARD without MULTI"
	ErrWatchInMulti     Error = "ERR WATCH inside MULTI is not allowed"
	ErrExecAbort        Error = "EXECABORT Transaction discarded because of previous errors."
	ErrNoMultiCommand   Error = "ERR Command not allowed inside a transaction"
	ErrOOM              Error = "OOM command not allowed when used memory > 'maxmemory'."
	ErrGrowth           Error = "OOM command not allowed when it would add more than 'maxmemory'."
	ErrTransactionSteps Error = "ERR command was not run: the transaction has taken more steps than script-max-steps allows"
	ErrLoading          Error = "LOADING Redis is loading the dataset in memory"
)

// Errors specific to RaftKV. Clients automatically retry after CLUSTERDOWN, TRYAGAIN and MOVED, so
// those are sent only if the command was definitely not executed.
const (
	ErrClusterDown Error = "CLUSTERDOWN The cluster has no leader"
	// ErrDiskFull means the command was not executed. Redis also uses MISCONF when it cannot write
	// to disk.
	ErrDiskFull Error = "MISCONF No space is left on the disks of the cluster: writes are refused until there is, reads go on"
	// ErrReplyTooLong replaces a reply that Redis would keep building until it ran out of memory.
	ErrReplyTooLong LimitError = "ERR the reply would be longer than 512 MB"
	// ErrUnknown means the command may or may not take effect. Clients do not retry it
	// automatically.
	ErrUnknown Error = "UNKNOWN the outcome of this command is not known: it may or may not have been applied"
	// ErrReplyDropped replaces the reply to a logged command that the node has no memory for.
	ErrReplyDropped Error = "UNKNOWN the command was executed, but this node has no memory for its reply"
)

// ExecAbort returns the error for an EXEC that is rejected because of err.
func ExecAbort(err error) Error {
	return Error("EXECABORT Transaction discarded because of: " + strings.TrimPrefix(err.Error(), "ERR "))
}

// WrongArity returns the error for a wrong number of arguments. name is the command name, or
// "container|sub" for a subcommand, and is converted to lower case.
func WrongArity(name string) Error {
	return Error("ERR wrong number of arguments for '" + strings.ToLower(name) + "' command")
}

// Errors of data commands. Those that only one value type uses are in that type's package.
const (
	ErrExpireNX   Error = "ERR NX and XX, GT or LT options at the same time are not compatible"
	ErrExpireGTLT Error = "ERR GT and LT options at the same time are not compatible"
	ErrSwapFirst  Error = "ERR invalid first DB index"
	ErrSwapSecond Error = "ERR invalid second DB index"
	ErrIntRange   Error = "ERR value is out of range, value must between -2147483648 and 2147483647"
	ErrNoLFU      Error = "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."
	ErrLFU        Error = "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."
	ErrValueRange Error = "ERR value is out of range"
	ErrLongRange  Error = "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"

	ErrLCSMemory     Error = "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len"
	ErrBitOffset     Error = "ERR bit offset is not an integer or out of range"
	ErrNotPositive   Error = "ERR value is out of range, must be positive"
	ErrNumKeys       Error = "ERR numkeys should be greater than 0"
	ErrTooManyKeys   Error = "ERR Number of keys can't be greater than number of args"
	ErrLimitNegative Error = "ERR LIMIT can't be negative"
	ErrBusyKey       Error = "BUSYKEY Target key name already exists."
	ErrRestoreTTL    Error = "ERR Invalid TTL value, must be >= 0"
	ErrRestoreIdle   Error = "ERR Invalid IDLETIME value, must be >= 0"
	ErrRestoreFreq   Error = "ERR Invalid FREQ value, must be >= 0 and <= 255"
	ErrPayload       Error = "ERR DUMP payload version or checksum are wrong"
	ErrBadFormat     Error = "ERR Bad data format"
	ErrNotSDS        Error = "ERR Not an sds encoded string."
	ErrNotHashTable  Error = "ERR The value stored at the specified key is not represented using an hash table"
	ErrDebugDB       Error = "ERR Out of range database"

	ErrCount         Error = "ERR count should be greater than 0"
	ErrTimeoutFloat  Error = "ERR timeout is not a float or out of range"
	ErrTimeoutBelow0 Error = "ERR timeout is negative"
	ErrTimeoutRange  Error = "ERR timeout is out of range"
	ErrNoValues      Error = "ERR NOVALUES option can only be used in HSCAN"
	ErrNoScores      Error = "ERR NOSCORES option can only be used in ZSCAN"
	ErrSortScores    Error = "ERR One or more scores can't be converted into double"
	ErrStreamID      Error = "ERR Invalid stream ID specified as stream command argument"
)

// ErrIdmpTooLong rejects an overlong name in an idempotent XADD. Redis has no such limit.
const ErrIdmpTooLong LimitError = "ERR producer ID and idempotent ID must not exceed 65536 bytes"

// SortDenied returns the SORT error for a BY or GET pattern from a user who may not read all keys.
func SortDenied(option string) Error {
	return Error("ERR " + option + " option of SORT denied due to insufficient ACL permissions.")
}

// UnknownArgument returns the FUNCTION LIST error for an unknown argument.
func UnknownArgument(word []byte) Error { return Error("ERR Unknown argument " + UntilNUL(word)) }

// UnknownLoadOption returns the FUNCTION LOAD error for an unknown option.
func UnknownLoadOption(word []byte) Error {
	return Error("ERR Unknown option given: " + UntilNUL(word))
}

// UntilNUL returns word up to the first NUL, like C's "%s".
func UntilNUL(word []byte) string { return clip(word, len(word)) }

// InvalidExpire returns the error for an out-of-range expiry time. The command name is converted to
// lower case.
func InvalidExpire(name string) Error {
	return Error("ERR invalid expire time in '" + strings.ToLower(name) + "' command")
}

// Errorf formats an error reply. format must start with the error code.
func Errorf(format string, args ...any) Error { return Error(fmt.Sprintf(format, args...)) }

// maxQuote is how many bytes of client input Redis quotes in an error.
const maxQuote = 128

// UnknownCommand returns the error for an unknown command. It quotes the name and as many
// arguments as fit in 128 bytes, each followed by a space. Source:
// redis/src/server.c:commandCheckExistence (7.0).
func UnknownCommand(args [][]byte) Error {
	var quoted strings.Builder
	for _, arg := range args[1:] {
		if quoted.Len() >= maxQuote {
			break
		}
		quoted.WriteString("'" + clip(arg, maxQuote-quoted.Len()) + "' ")
	}
	return Error("ERR unknown command '" + clip(args[0], maxQuote) + "', with args beginning with: " + quoted.String())
}

// UnsupportedFamily returns the error for a command of a data type or module that RaftKV lacks. It
// starts like UnknownCommand, because clients probe for features with that text.
func UnsupportedFamily(name []byte, family string) Error {
	return Error("ERR unknown command '" + clip(name, maxQuote) + "': RaftKV does not support " + family)
}

// UnknownSubcommand returns the error for an unknown subcommand. Both names are as the client sent
// them.
func UnknownSubcommand(container, sub []byte) Error {
	return Error("ERR unknown subcommand '" + clip(sub, maxQuote) + "'. Try " + strings.ToUpper(clip(container, maxQuote)) + " HELP.")
}

// SubcommandSyntax returns the error for a subcommand with wrong arguments. Source:
// redis/src/networking.c:addReplySubcommandSyntaxError.
func SubcommandSyntax(container, sub []byte) Error {
	return Error("ERR unknown subcommand or wrong number of arguments for '" + clip(sub, maxQuote) + "'. Try " +
		strings.ToUpper(clip(container, maxQuote)) + " HELP.")
}

// clip returns at most n bytes of word and stops at a NUL, like C's "%.*s".
func clip(word []byte, n int) string {
	text, _, _ := strings.Cut(string(word[:min(len(word), n)]), "\x00")
	return text
}

// Session and idempotency key errors, which are specific to RaftKV.
const (
	ErrNoSession    Error = "NOSESSION The session has expired, was closed, or is another user's; the command was not run now"
	ErrSeqTooOld    Error = "SEQTOOOLD The session no longer knows whether this number was used; the command was not run now"
	ErrSeqReused    Error = "SEQREUSED This number was used for another command; this one was not run"
	ErrReplyNotKept Error = "REPLYLOST The command was run before, but its reply was too long to keep"
	ErrKeyReused    Error = "KEYREUSED This Idempotency-Key was used for another request; nothing was done"

	ErrTooManySessions        Error = "ERR max number of sessions reached"
	ErrTooManyIdempotencyKeys Error = "TRYAGAIN Too many idempotency keys are in use; nothing was done"
)

// Import errors.
const (
	ErrImporting   Error = "READONLY This cluster takes no writes until its import is cut over, or given up with raftkv import --abort"
	ErrNotEmpty    Error = "NOTEMPTY This cluster has keys or functions"
	ErrNoImport    Error = "ERR This import was ended"
	ErrImportTaken Error = "ERR Another process has taken this import over"
)

// Idempotent is the prefix command that the HTTP API uses to execute a command at most once per
// Idempotency-Key.
const Idempotent = "RAFT.IDEMPOTENT"
