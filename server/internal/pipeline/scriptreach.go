package pipeline

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/route"
)

// This file finds the scripts that need a single group. Only the node that proposes or reads a script observes it, so
// each run is recorded once, however the command has reached that node.

// A scriptReach records how far beyond its declared keys a script has reached.
type scriptReach struct {
	script *spec.Command
	args   [][]byte
	// counting is set for "cross-slot count", which also reports the calls that several groups would reject.
	counting bool

	scoped   bool // scope and scopeErr are set
	scope    spec.Scope
	scopeErr error

	rejected error         // why the first such call would fail
	partial  *spec.Command // the first call, such as KEYS, that would miss the keys of other groups
}

// observe checks one call of the script.
func (r *scriptReach) observe(decl *spec.Command, args [][]byte) {
	covers := decl.Reach.IsKeyspace() && decl.Prefix == nil
	if !covers && !r.counting {
		return
	}
	if !r.scoped {
		r.scoped, r.scopeErr = true, r.scope.Add(r.script, r.args)
	}
	// The declared keys already span slots, so the cross-slot setting counts or rejects the script.
	if r.scopeErr != nil {
		return
	}
	if r.counting && r.rejected == nil {
		r.rejected = r.scope.CheckScriptCall(decl, args)
	}
	if covers && r.partial == nil && !r.contains(keyPattern(decl, args)) {
		r.partial = decl
	}
}

// contains reports whether all keys that match a pattern are in the script's slot.
func (r *scriptReach) contains(pattern []byte) bool {
	if !r.scope.Keyed {
		return false
	}
	if !bytes.ContainsAny(pattern, route.Wildcards) {
		return resp.Slot(pattern) == r.scope.Slot
	}
	slots := route.PatternSlots(pattern)
	return slots.First == r.scope.Slot && slots.Last == r.scope.Slot
}

// keyPattern returns the pattern of the keys that a command for the whole keyspace concerns.
func keyPattern(decl *spec.Command, args [][]byte) []byte {
	if decl.Reach == spec.ListsKeys {
		return args[1]
	}
	pattern := []byte("*")
	for i := 2; i+1 < len(args); i += 2 { // the options of SCAN
		if bytes.EqualFold(args[i], []byte("MATCH")) {
			pattern = args[i+1]
		}
	}
	return pattern
}

// name returns the script's SHA-1, or the function's name.
func (r *scriptReach) name() string {
	const maxLen = 128
	_, skip := r.script.Bare()
	name := r.args[skip+1]
	if r.script.Runs == spec.BySource {
		sum := sha1.Sum(name)
		return hex.EncodeToString(sum[:])
	}
	return strings.ToLower(string(name[:min(len(name), maxLen)])) // both kinds of names ignore case
}

// recordReach counts or records a script that has run, if it needs a single group.
func (b *Batch) recordReach(r *scriptReach) {
	switch {
	case r.rejected != nil:
		b.Route.CountScript(r.script, r.name(), r.rejected.Error())
	case r.partial == nil || b.Route.WantsOneGroup():
	case r.counting:
		b.Route.CountScript(r.script, r.name(), "its "+r.partial.Name+" would see only the keys of one group")
	case b.Route.ShardState().Sharded():
		b.cfg.Recorder.Stats.PartialScripts.Add(r.name(), r.partial.Name, b.cfg.Now())
	}
}
