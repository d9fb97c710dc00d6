package translate

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp/spec"
)

// searchNames maps the names under which Redis propagates changes to search indexes. An import may repeat each change,
// so the plain commands serve. The source propagates a DEL for each document that it drops with an index.
var searchNames = map[string]string{
	"FT.CREATE": "FT.CREATE", "FT._CREATEIFNX": "FT.CREATE", "FT.ALTER": "FT.ALTER", "FT._ALTERIFNX": "FT.ALTER",
	"FT._DROPINDEXIFX": "FT.DROPINDEX", "FT._DROPIFX": "FT.DROPINDEX", "FT.SYNUPDATE": "FT.SYNUPDATE",
	"FT.ALIASADD": "FT.ALIASADD", "FT._ALIASADDIFNX": "FT.ALIASADD", "FT.ALIASUPDATE": "FT.ALIASUPDATE",
	"FT.ALIASDEL": "FT.ALIASDEL", "FT._ALIASDELIFX": "FT.ALIASDEL", "FT.DICTADD": "FT.DICTADD", "FT.DICTDEL": "FT.DICTDEL",
}

// IsSearch reports whether name is one of the search module's commands for indexes, which have no keys. In a cluster,
// the module puts an underscore before the names.
func IsSearch(name []byte) bool {
	name = bytes.TrimPrefix(name, []byte("_"))
	return len(name) > 3 && types.IsIndexCommand(name)
}

// plainSearch returns a command of the search module in the form that clients send.
func plainSearch(args command) command {
	name, known := searchNames[spec.Upper(bytes.TrimPrefix(args[0], []byte("_")))]
	switch {
	case !known || len(args) < 2:
		return args
	case name == "FT.DROPINDEX":
		return newCommand(name, args[1])
	}
	return newCommand(name, args[1:]...)
}
