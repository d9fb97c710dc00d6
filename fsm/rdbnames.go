package fsm

import (
	"io"

	"github.com/raftkv/raftkv/fsm/rdb"
)

// What the server's packages need of package rdb, which they do not import.
type (
	// RDBTarget is the server that a file or a payload is written for. The zero value is the
	// oldest Redis that holds the data.
	RDBTarget = rdb.Target
	// RDBReader reads an RDB file.
	RDBReader = rdb.Reader
	// RDBRecord is a part of an RDB file.
	RDBRecord = rdb.Record
)

// The sorts of an RDBRecord.
const (
	RecordAux     = rdb.Aux
	RecordLibrary = rdb.Library
	RecordSizes   = rdb.Sizes
	RecordValue   = rdb.Value
	RecordForeign = rdb.Foreign
)

// ErrFieldExpiry says that a target cannot hold the expiry times of a hash's fields.
var ErrFieldExpiry = rdb.ErrFieldExpiry

// ParseRDBTarget returns the target with one of RDBTargetNames, or the zero value for no name.
func ParseRDBTarget(name string) (RDBTarget, error) { return rdb.ParseTarget(name) }

// RDBTargetNames returns the names of the targets, such as redis-7.0 and valkey-9.
func RDBTargetNames() []string { return rdb.TargetNames() }

// NewRDBReader reads the header of an RDB file.
func NewRDBReader(r io.Reader) (*RDBReader, error) { return rdb.NewReader(r) }

// ConvertPayload returns a payload of DUMP as the target's RESTORE takes it. The error is
// ErrFieldExpiry if fields would lose their expiry times, unless drop allows that.
func ConvertPayload(payload []byte, t RDBTarget, drop bool) ([]byte, error) {
	return rdb.Convert(payload, t, drop)
}

// ReplayRestore emits other commands for a RESTORE whose payload would crash some servers, and
// reports whether it did.
func ReplayRestore(args [][]byte, t RDBTarget, emit func(args [][]byte)) (bool, error) {
	return rdb.Replay(args, t, emit)
}
