package spec

// Reach is the part of a sharded cluster that a command concerns. route.Place uses it to decide where the command runs.
type Reach uint8

const (
	// OneSlot is the slot of the command's keys. A command without keys runs in the group of the client's node.
	OneSlot Reach = iota
	// ManySlots is like OneSlot, but "cross-slot split" turns a call into one call per slot. The keys start at the first
	// argument, and the replies of the calls are all OK, are integers to add, or are arrays with one element per key.
	ManySlots
	// HomeGroup is the state that the home group keeps for all groups, such as functions. Apply depends on this value.
	HomeGroup
	// AllGroups is for a read that finds its keys by their contents. The client's node merges the results of all groups.
	AllGroups
	// Indexes is for the reads of the search module, which asks the other groups itself if it needs them.
	Indexes

	// The following values concern all keys of a database. A cluster client sends such a command to each group.
	// For a client that does not know the cluster protocol, its node does that. The values differ in how the
	// replies are combined.

	ListsKeys   // the arrays are concatenated
	ScansKeys   // the cursor selects the group
	CountsKeys  // the integers are added
	SamplesKeys // one reply is chosen
	FlushesKeys // all groups must succeed. Apply depends on this value.
)

// IsKeyspace reports whether r concerns all keys of a database.
func (r Reach) IsKeyspace() bool { return r >= ListsKeys }

// SpansGroups reports whether r concerns more than the slots of a command's keys.
func (r Reach) SpansGroups() bool { return r > ManySlots }

// DeriveReach sets the reach of a search command without keys, which follows from its Kind.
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
