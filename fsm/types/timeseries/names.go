package timeseries

import "strings"

// TypeName is the name of the type, in TYPE and in RDB files.
const TypeName = moduleName

// The commands with which a client, such as the import's comparison, reads a whole series from any server.
const (
	InfoCommand  = "TS.INFO"
	RangeCommand = "TS.RANGE"
)

// IsCommand reports whether an upper-case name belongs to the module. It includes commands that RaftKV does not have.
func IsCommand(name string) bool { return strings.HasPrefix(name, "TS.") }
