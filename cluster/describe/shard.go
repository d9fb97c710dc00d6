package describe

import (
	"fmt"

	"github.com/raftkv/raftkv/fsm/shard"
)

// shardStep formats a sharding step. Its payloads are binary copies of keys and replies, so only their size
// is shown, at any level of detail.
func shardStep(args [][]byte) string {
	st, err := shard.ParseStep(args)
	if err != nil {
		return shard.CommandName + " (malformed)"
	}
	text := shard.CommandName + " " + printableName([]byte(st.Op))
	if st.Name != "" {
		text += " " + quoteKey([]byte(st.Name))
	}
	if st.Map.Revision != 0 {
		text += fmt.Sprintf(" revision %d", st.Map.Revision)
	}
	if st.Move.Target != "" {
		text += " slots " + st.Move.Slots.String()
		if st.Move.Source != "" {
			text += " from " + quoteKey([]byte(st.Move.Source))
		}
		text += " to " + quoteKey([]byte(st.Move.Target))
	}
	if st.Seq != 0 {
		text += fmt.Sprintf(" (payload %d, %s)", st.Seq, Count(len(st.Keys)+len(st.Replies), "byte"))
	}
	return text
}
