package auditlog

import (
	"bytes"
	"slices"

	"github.com/raftkv/raftkv/resp/spec"
)

// Exempt lists the administrative commands without a record of their own. Every other one gets a record, so a new
// command is audited unless it is added here.
var Exempt = []string{
	// These neither change anything nor copy the data, and monitoring tools poll them.
	"acl|dryrun", "acl|getuser", "acl|list", "acl|users", "client|list", "cluster|count-failure-reports",
	"cluster|getslotmigrations", "cluster|replicas", "cluster|slaves", "cluster|slot-stats", "commandlog", "config|get",
	"ft._list", "ft.config|get", "hotkeys|get", "lastsave", "latency|doctor", "latency|graph", "latency|histogram", "latency|history",
	"latency|latest", "module|list", "raft.doctor", "raft.group|list", "raft.import|list", "raft.inspect|backups",
	"raft.inspect|bigkeys", "raft.inspect|encryption", "raft.inspect|events", "raft.inspect|history", "raft.inspect|hotkeys",
	"raft.inspect|slow", "raft.promote|state", "raft.slowlog", "raft.status", "raft.token|list", "raft.waitexport", "role",
	"sentinel|ckquorum", "sentinel|get-master-addr-by-name", "sentinel|master", "sentinel|masters", "sentinel|myid",
	"sentinel|replicas", "sentinel|sentinels", "sentinel|slaves", "slowlog|get", "slowlog|len",
	// These affect only their own connection.
	"client|no-evict", "replconf",
	// These write keys like any client. The import or the dropped index that they are part of has a record.
	"pfdebug", "raft.deldocs", "raft.import|run",
}

// IsRequest reports whether a call of a session command gets a request record. args may be nil.
func IsRequest(decl *spec.Command, args [][]byte) bool {
	if decl.Flags&spec.Admin == 0 && decl.Categories&spec.CatAdmin == 0 {
		return false
	}
	switch name := decl.FullName(); name {
	case "acl|log":
		return len(args) < 2 || bytes.EqualFold(args[len(args)-1], []byte("RESET"))
	case "raft.upgrade":
		return len(args) < 2 // not DRYRUN
	default:
		return !slices.Contains(Exempt, name)
	}
}
