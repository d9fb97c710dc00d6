package system

import (
	"fmt"

	"github.com/raftkv/raftkv/fsm/shard"
)

// CrossSlot names the setting that decides whether a command, transaction or script may use keys of
// several slots. Its value is an index into CrossSlotModes.
const CrossSlot = "cross-slot"

// The values of CrossSlot. A sharded cluster requires one that ConfinesToSlot.
const (
	CrossSlotAllow = iota
	CrossSlotCount
	CrossSlotRefuse
	CrossSlotSplit // like CrossSlotRefuse, except that a routing node splits commands such as MGET by slot
)

// ConfinesToSlot reports whether a value of CrossSlot makes the state machine reject whatever uses several slots.
func ConfinesToSlot(mode int64) bool { return mode >= CrossSlotRefuse }

// CrossSlotModes holds the name of each value of CrossSlot.
var CrossSlotModes = []string{"allow", "count", "refuse", "split"}

// MoveRate names the setting that limits the bytes per second that a group sends to other groups. 0
// pauses all moves.
const MoveRate = "move-rate"

// MoveRetention names the setting for how many seconds a group keeps a copy of slots that it has given away.
const MoveRetention = "move-retention"

// Shards returns the sharding state, or nil if the cluster was never sharded.
func (s *State) Shards() *shard.State {
	if s == nil {
		return nil
	}
	return s.shards
}

// WithShards returns s with another sharding state.
func (s *State) WithShards(shards *shard.State) *State {
	if shards == s.Shards() {
		return s
	}
	next := s.clone()
	next.shards = shards
	return next
}

// CmdCommon is the system command that carries a common.Step. The Machine applies it, not State.
const CmdCommon = "COMMON"

// ReplaceSettings returns a copy of s in which exactly the given settings are set.
func (s *State) ReplaceSettings(values []Value) (*State, error) {
	for _, v := range values {
		if settingMinVersion(v.Name) > s.Effective() { // the home group has risen first; older binaries fail here too
			return nil, fmt.Errorf("unknown setting %q", v.Name)
		}
	}
	next := s.clone()
	next.settings = nil
	var words []string
	for _, arg := range SettingsSet(values...).Args[1:] {
		words = append(words, string(arg))
	}
	return next.setSettings(words)
}
