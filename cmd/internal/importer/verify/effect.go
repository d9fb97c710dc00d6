package verify

import (
	"bytes"
	"strconv"

	"github.com/raftkv/raftkv/cmd/internal/importer/translate"
	"github.com/raftkv/raftkv/fsm/types/timeseries"
	"github.com/raftkv/raftkv/resp/spec"
)

// effect is what a replicated command may change.
type effect struct {
	keys     []key
	priority priority
	module   bool  // it belongs to a module
	series   bool  // it is a command for time series
	wide     bool  // it may change keys that it does not name
	script   bool  // it is a script, which old servers replicate instead of its writes
	swapped  []int // the two databases of a SWAPDB
}

func effectOf(db int, args [][]byte) (e effect) {
	if translate.IsSearch(args[0]) {
		return effect{keys: []key{searchIndexes}, priority: urgent}
	}
	var buf [4][]byte
	for _, name := range translate.Keys(buf[:0], args) {
		e.keys = append(e.keys, key{db, string(name)})
	}
	// A module's commands differ between its implementations, versions and settings. A command with several keys
	// may compute a value, or carry a wrong value to another key.
	if e.module = bytes.ContainsRune(args[0], '.'); e.module || len(e.keys) > 1 {
		e.priority = urgent
	}
	name := spec.Upper(args[0])
	e.series = timeseries.IsCommand(name)
	switch name {
	case "LMOVE", "RPOPLPUSH", "SMOVE", "MSET":
		e.priority = ordinary
	case "DEL", "UNLINK", "RESTORE": // a large key may no longer be large
		e.priority = urgent
	case "FUNCTION":
		return effect{keys: []key{functions}, priority: urgent}
	case "FLUSHDB", "FLUSHALL":
		return effect{keys: []key{searchIndexes}, priority: urgent, wide: true}
	case "EVAL", "EVALSHA":
		e.priority, e.wide, e.script = urgent, true, true
	case "SWAPDB":
		if e.wide = true; len(args) == 3 {
			e.swapped = []int{database(args[1]), database(args[2])}
		}
	case "MOVE":
		if e.priority = urgent; len(args) == 3 {
			e.keys = append(e.keys, key{database(args[2]), string(args[1])})
		}
	case "COPY":
		for i := 3; i+1 < len(args); i++ {
			if bytes.EqualFold(args[i], []byte("DB")) {
				e.keys = append(e.keys, key{database(args[i+1]), string(args[2])})
			}
		}
	}
	return e
}

// database parses a number that the source has accepted.
func database(arg []byte) int {
	db, _ := strconv.Atoi(string(arg))
	return max(db, 0)
}
