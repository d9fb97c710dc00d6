package rdbfile

import (
	"errors"
	"io"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/types"
)

// Re-exports from package rdb, which the server layer does not import.
type (
	// Reader reads an RDB file.
	Reader = rdb.Reader
	// Record is one record of an RDB file.
	Record = rdb.Record
)

// AuxSearchCopied is present in a file for a server with the search module; see rdb.AuxSearchCopied.
const AuxSearchCopied = rdb.AuxSearchCopied

// The kinds of Record.
const (
	RecordAux     = rdb.Aux
	RecordLibrary = rdb.Library
	RecordSizes   = rdb.Sizes
	RecordValue   = rdb.Value
	RecordForeign = rdb.Foreign
)

// ErrFieldExpiry means that the target does not support hash field expiry.
var ErrFieldExpiry = rdb.ErrFieldExpiry

// ErrLibraries means that the target does not support functions.
var ErrLibraries = errors.New("the target cannot hold functions")

// NewReader reads the header of an RDB file.
func NewReader(r io.Reader) (*Reader, error) { return rdb.NewReader(r, types.Table().Modules()...) }

// Inspect describes a DUMP payload; see rdb.Inspect.
func Inspect(payload []byte) (*Record, error) {
	return rdb.Inspect(payload, types.Table().Modules()...)
}

// ConvertPayload converts a DUMP payload for the target's RESTORE. Unless drop is set, it returns
// ErrFieldExpiry if fields would lose their deadlines. The caller must check Target.LackingTypes.
func ConvertPayload(payload []byte, t Target, drop bool) ([]byte, error) {
	return rdb.Convert(payload, t.Target, drop)
}

// ReplayRestore checks whether a RESTORE payload could crash a Redis or Valkey replica. If so, it
// emits equivalent commands and returns true.
func ReplayRestore(args [][]byte, t Target, emit func(args [][]byte)) (bool, error) {
	return rdb.Replay(args, t.Target, emit)
}

// StreamEffect adapts an effect to a server older than Redis 8.8. It returns nil if the server
// needs no command.
func StreamEffect(args [][]byte) [][]byte { return rdb.StreamEffect(args) }
