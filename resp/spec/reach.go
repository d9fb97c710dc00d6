package spec

// Reach is the part of a sharded cluster that a command concerns. route.Place uses it to decide where the command runs.
type Reach uint8

const (
	// OneSlot is the slot of the command's keys. A command without keys runs in the group of the client's node.
	OneSlot Reach = iota
	// ManySlots is like OneSlot, but "cross-slot split" turns a call into one call per slot. The keys must start at the
	// first argument. The replies of the calls must be of one kind that can be merged: OK, integers to add, or arrays
	// with one element per key.
	ManySlots
	// HomeGroup is for a command that changes state that the home group keeps for all groups, such as functions. The
	// state machine checks for HomeGroup, so giving a command this reach changes how its log entries are applied.
	HomeGroup
	// AllGroups is for a read that finds its keys by their contents. The client's node merges the results of all groups.
	AllGroups
	// Indexes is for the reads of the search module, which asks the other groups itself if it needs them.
	Indexes

	// The following values concern all keys of a database. A cluster client sends such a command to each group. If the
	// client does not know the cluster protocol, the client's node sends the command to each group instead. The values
	// differ in how the replies are combined.

	ListsKeys   // the arrays are concatenated
	ScansKeys   // the cursor selects the group
	CountsKeys  // the integers are added
	SamplesKeys // one reply is chosen
	FlushesKeys // all groups must succeed; the state machine also recognizes a flush by this reach (see IsFlush)
)

// IsKeyspace reports whether r concerns all keys of a database.
func (r Reach) IsKeyspace() bool { return r >= ListsKeys }

// SpansGroups reports whether r concerns more than the slots of a command's keys.
func (r Reach) SpansGroups() bool { return r > ManySlots }

// DeriveReach sets the reach of a search command without keys: HomeGroup for a write, and Indexes otherwise.
func (c *Command) DeriveReach() {
	switch {
	case c.DefinesIndex():
		c.Reach = HomeGroup
	case c.Group == Search && !c.HasKeys():
		c.Reach = Indexes
	}
}

// ScriptRef is how the first argument of a command identifies the script that it runs.
type ScriptRef uint8

// The ways to identify a script.
const (
	NoScriptRef ScriptRef = iota
	BySource
	BySHA
	ByFunction
)
