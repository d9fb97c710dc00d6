package spec

import "slices"

// flagNames holds the COMMAND INFO name of each Flags bit, in Redis's order.
var flagNames = [...]string{
	"denyoom", "admin", "pubsub", "noscript", "blocking", "loading", "stale", "skip_monitor", "skip_slowlog",
	"asking", "fast", "no_auth", "may_replicate", "no_mandatory_keys", "no_async_loading", "no_multi", "allow_busy",
}

var keyFlagNames = [...]string{
	"RW", "RO", "OW", "RM", "access", "update", "insert", "delete", "not_key", "incomplete", "variable_flags",
}

var categoryNames = [...]string{
	"keyspace", "read", "write", "set", "sortedset", "list", "hash", "string", "bitmap", "hyperloglog", "geo",
	"stream", "pubsub", "admin", "fast", "slow", "blocking", "dangerous", "connection", "transaction", "scripting",
	"json", "bloom", "cuckoo", "cms", "topk", "tdigest", "search", "timeseries",
}

// groupCategories maps a group to its implied ACL category. The server, cluster and raft groups
// have none.
var groupCategories = map[Group]Categories{
	Bitmap: CatBitmap, Connection: CatConnection, Generic: CatKeyspace, Geo: CatGeo, Hash: CatHash,
	HyperLogLog: CatHyperLogLog, List: CatList, PubSubGroup: CatPubSub, Scripting: CatScripting, SetGroup: CatSet,
	SortedSet: CatSortedSet, Stream: CatStream, String: CatString, Transactions: CatTransaction,
	JSON: CatJSON, Bloom: CatBloom, Cuckoo: CatCuckoo, CMS: CatCMS, TopK: CatTopK, TDigest: CatTDigest, Search: CatSearch,
	TimeSeries: CatTimeSeries,
}

// Names of Redis's modules, as MODULE LIST shows them.
const (
	JSONModule   = "ReJSON"
	BloomModule  = "bf"
	SearchModule = "search"
	SeriesModule = "timeseries"
)

// Module returns the name of the module that implements the group in Redis, or "" for a core group.
func (g Group) Module() string {
	switch g {
	case JSON:
		return JSONModule
	case Bloom, Cuckoo, CMS, TopK, TDigest:
		return BloomModule
	case Search:
		return SearchModule
	case TimeSeries:
		return SeriesModule
	}
	return ""
}

// FlagNames returns the flags as COMMAND INFO shows them, in Redis's order. They include
// the derived ones: "write", "readonly", "module" and "movablekeys".
func (c *Command) FlagNames() []string {
	var names []string
	if !c.isContainer() && !c.Unmarked {
		switch c.Kind {
		case Write:
			names = append(names, "write")
		case Read:
			names = append(names, "readonly")
		}
	}
	names = appendBits(names, uint64(c.Flags&DenyOOM), flagNames[:])
	if c.Group.Module() != "" {
		names = append(names, "module")
	}
	names = appendBits(names, uint64(c.Flags&^DenyOOM), flagNames[:])
	if c.MovableKeys() {
		names = append(names, "movablekeys")
	}
	if c.Runs != NoScriptRef {
		names = append(names, "script_runner")
	}
	return names
}

// Names returns the names of a key's flags as COMMAND INFO shows them.
func (f KeyFlags) Names() []string { return appendBits(nil, uint64(f), keyFlagNames[:]) }

// Names returns the names of the categories without "@", in Redis's order.
func (c Categories) Names() []string { return appendBits(nil, uint64(c), categoryNames[:]) }

// CategoryByName looks up a category by its lower-case name, without "@".
func CategoryByName(name string) (Categories, bool) {
	if i := slices.Index(categoryNames[:], name); i >= 0 {
		return 1 << i, true
	}
	return 0, false
}

// ACL returns the command's ACL categories: those declared, plus those implied by its group and
// flags. Source: redis/src/acl.c:setImplicitACLCategories (7.0).
func (c *Command) ACL() Categories {
	if c.Recategorized.From != 0 {
		return c.Recategorized.Categories
	}
	cats := c.Categories
	if !c.isContainer() {
		if !c.NoGroupCategory {
			cats |= groupCategories[c.Group]
		}
		switch {
		case c.Unmarked:
		case c.Kind == Write:
			cats |= CatWrite
		case c.Kind == Read && cats&CatScripting == 0:
			cats |= CatRead
		}
	}
	if c.Group.Module() != "" {
		return cats
	}
	for _, imply := range [...]struct {
		flag Flags
		cats Categories
	}{
		{Admin, CatAdmin | CatDangerous}, {PubSub, CatPubSub}, {Fast, CatFast}, {Blocking, CatBlocking},
	} {
		if c.Flags&imply.flag != 0 {
			cats |= imply.cats
		}
	}
	if cats&CatFast == 0 {
		cats |= CatSlow
	}
	return cats
}

// At returns c with the ACL categories that it and its subcommands have at a cluster version.
func (c *Command) At(version uint64) *Command {
	old := *c
	if old.Subcommands = nil; version < c.Recategorized.From {
		old.Recategorized = Recategorization{}
	}
	for i := range c.Subcommands {
		old.Subcommands = append(old.Subcommands, *c.Subcommands[i].At(version))
	}
	return &old
}

// isContainer reports whether c has subcommands. A container derives no flags or categories from
// its group and kind.
func (c *Command) isContainer() bool { return len(c.Subcommands) > 0 }

func appendBits(names []string, bits uint64, table []string) []string {
	for i, name := range table {
		if bits&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}
