// Package types is the table of value types. Each row comes from one package below this directory, which holds
// the type's structure, its commands, and its snapshot, RDB, digest and replication forms. Package typetest checks
// every row.
package types

import (
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/types/bloom"
	"github.com/raftkv/raftkv/fsm/types/cms"
	"github.com/raftkv/raftkv/fsm/types/cuckoo"
	"github.com/raftkv/raftkv/fsm/types/hash"
	"github.com/raftkv/raftkv/fsm/types/json"
	"github.com/raftkv/raftkv/fsm/types/list"
	"github.com/raftkv/raftkv/fsm/types/set"
	"github.com/raftkv/raftkv/fsm/types/str"
	"github.com/raftkv/raftkv/fsm/types/stream"
	"github.com/raftkv/raftkv/fsm/types/suggest"
	"github.com/raftkv/raftkv/fsm/types/tdigest"
	"github.com/raftkv/raftkv/fsm/types/timeseries"
	"github.com/raftkv/raftkv/fsm/types/topk"
	"github.com/raftkv/raftkv/fsm/types/zset"
	"github.com/raftkv/raftkv/resp/spec"
)

// Table returns the types that RaftKV has.
func Table() *datatype.Table { return table }

var table = datatype.NewTable(
	str.Type(),
	hash.Type(),
	list.Type(),
	set.Type(),
	zset.Type(),
	stream.Type(),
	json.Type(),
	bloom.Type(),
	cuckoo.Type(),
	cms.Type(),
	topk.Type(),
	tdigest.Type(),
	suggest.Type(),
	timeseries.Type(),
)

// IsIndexCommand reports whether a name belongs to the search module, but not to its value type. Such a command has no keys.
func IsIndexCommand(name []byte) bool { return spec.IsSearchName(name) && !suggest.HasCommand(name) }
