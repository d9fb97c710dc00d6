package json

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/document/jsonpath"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/spec"
)

func commands() []command.Command {
	all := []command.Command{
		// commands_get.go
		declGet, declMGet, declResp,
		// commands_inspect.go
		declArrIndex, declArrLen, declDebug, declObjKeys, declObjLen, declStrLen, declType,
		// commands_set.go
		declMerge, declMSet, declSet,
		// commands_delete.go
		declClear, declDel, declForget,
		// commands_array.go
		declArrAppend, declArrInsert, declArrPop, declArrTrim,
		// commands_scalar.go
		declNumIncrBy, declNumMultBy, declNumPowBy, declStrAppend, declToggle,
	}
	// A path may select a whole document, and a write may add a value at each match of its path.
	return command.WithEach(all, func(c *command.Command) {
		if c.RepliesWhole, c.GrowsAgain = true, command.Always; c.ParseMemory == nil {
			c.ParseMemory = pathsFrom(2, 1)
		}
	})
}

// pathsFrom returns Command.ParseMemory for a command that may have paths at args[first], args[first+step] and so on.
func pathsFrom(first, step int) func(command.Args) int {
	return func(args command.Args) (bytes int) {
		for i := first; i < len(args); i += step {
			bytes += jsonpath.Memory(args[i])
		}
		return bytes
	}
}

// pathBeforeValues is Command.ParseMemory for a command with a key, a path and values. It counts only the path, because
// the JSON parser reserves the memory for the values itself.
func pathBeforeValues(args command.Args) int {
	if len(args) <= 3 {
		return 0
	}
	return jsonpath.Memory(args[2])
}

func lastPath(args command.Args) int { return jsonpath.Memory(args[len(args)-1]) }

// The keys of most commands.
var (
	readsKey  = spec.OneKey(spec.RO | spec.Access)
	writesKey = spec.OneKey(spec.RW | spec.Access | spec.Update)
)

// Common texts of spec.Command.Cost.
const (
	costOfPath  = "O(log(N)) for each step of the path and each match, with N the children of a container"
	costOfValue = "O(N) with N the size of the values, plus the cost of the path"
)

// maxEstimateSteps bounds the work of predicting what a command does.
const maxEstimateSteps = 1_000_000

// visits returns Command.CountVisits for a command whose key is at the given position and is followed by paths.
// printsMatches is set if its work follows the size of the matches.
func visits(key int, printsMatches bool) func(*command.Command, *keyspace.View, command.Args) int {
	return func(_ *command.Command, v *keyspace.View, args command.Args) (n int) {
		if len(args) == key+1 {
			return pathVisits(v, args[key], legacyRoot, printsMatches)
		}
		for i := key + 1; i < len(args) && n < command.LongRead; i++ {
			n += pathVisits(v, args[key], args[i], printsMatches)
		}
		return n
	}
}

func pathVisits(v *keyspace.View, key, path []byte, printsMatches bool) int {
	const bytesPerVisit, multiplied = 24, 256
	e, exists := v.Peek(key)
	if !exists {
		return 1
	}
	n := 1 + e.Size()/bytesPerVisit
	if bytes.Count(path, []byte(".."))+bytes.Count(path, []byte("?"))+bytes.Count(path, []byte(",")) > 1 || mayCompute(path) {
		return n * multiplied
	}
	if n < command.LongRead {
		return n
	}
	d, ok := e.Value().(*Document)
	p, err := dialectOf(v).Compile(path)
	switch {
	case !ok || err != nil:
	case !p.Definite() || !p.Plain() && bytes.ContainsAny(path, "(~ "):
		return n
	case printsMatches:
		if match, ok := p.First(d.root, nil); ok {
			return 1 + match.Size()/bytesPerVisit
		}
	}
	return 1
}

// mayRepeat implements Command.Unbounded: it reports whether the reply may repeat parts of a document.
func mayRepeat(args command.Args) bool {
	last := args[len(args)-1]
	return len(args) > 3 && command.Is(args[0], "JSON.GET") || bytes.Contains(last, []byte("..")) || bytes.Contains(last, []byte(",")) || mayCompute(last)
}

// mayCompute reports whether a path may have several calls or a word operator, whose work and results multiply.
func mayCompute(path []byte) bool {
	return bytes.Count(path, []byte("(")) > 1 || bytes.Contains(path, []byte("of")) && bytes.Contains(path, []byte("?"))
}

// growth predicts the bytes that storing values at each match of a path adds, beyond their text.
func growth(v *keyspace.View, key, path []byte, values ...[]byte) (n int64) {
	for _, text := range values {
		n += maxSizeOf(text)
	}
	if jsonpath.IsRoot(path) {
		return n
	}
	e, exists := v.Peek(key)
	if !exists {
		return n
	}
	d, ok := e.Value().(*Document)
	p, err := dialectOf(v).Compile(path)
	if !ok || err != nil || !p.Selects() || p.Definite() {
		return n
	}
	matches, b := int64(0), document.WorkMeter{MaxSteps: maxEstimateSteps}
	p.Each(d.root, &b, func(document.Value) bool {
		matches++
		return true
	})
	return min(matches*n, MaxSize)
}

// growsBy returns Command.Grows for a command with a key, a path, and values from the given position on.
func growsBy(first int) func(*keyspace.View, command.Args) int64 {
	return func(v *keyspace.View, args command.Args) int64 {
		return growth(v, args[1], args[2], args[min(first, len(args)):]...)
	}
}
