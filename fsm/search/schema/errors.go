package schema

import (
	"github.com/raftkv/raftkv/fsm/search/schema/expr"
	"github.com/raftkv/raftkv/resp"
)

// Errors that client libraries recognize by their exact text. Redis's search errors have no code such as ERR.
const (
	ErrIndexExists   resp.Error = "Index already exists"
	ErrUnknownIndex  resp.Error = "Unknown index name"
	ErrOtherDatabase resp.Error = "Cannot create index on db != 0"
	ErrNoPermission  resp.Error = "NOPERM User does not have the required permissions to query the index"
)

// ErrStillDropping refuses a command that names an unfinished Drop.
const ErrStillDropping resp.Error = "ERR the documents of a dropped index with this name are still being deleted"

// NoSuchIndex returns the error of a query for an index that does not exist.
func NoSuchIndex(name string) resp.Error { return resp.Error(expr.Clip(name) + ": no such index") }

// Unsupported returns the error for an option that Redis has and RaftKV does not implement.
func Unsupported(option string) resp.Error { return resp.Error("ERR " + option + " is not supported") }
