package export

import (
	"bytes"
	"fmt"
	"slices"
	"sync"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp/decimal"
)

// limits is what probes have shown a replica to lack. The zero value limits nothing.
type limits struct {
	databases int           // 0 unless the replica has fewer than the cluster
	types     backlog.Types // those that export-target promises, but whose module is not loaded
	noSearch  bool          // likewise for search indexes
}

// knownLimits holds the limits of a stream's replica after the stream has ended. The replica
// presents the stream's ID until its next full sync.
type knownLimits struct {
	id string
	limits
}

// maxKnownLimits bounds Exports.known. The oldest entry is dropped.
const maxKnownLimits = 4 * MaxReplicas

func (x *Exports) setLimitsLocked(s *stream, l limits) {
	s.limits = l
	x.known = slices.DeleteFunc(x.known, func(k knownLimits) bool { return k.id == s.id })
	if l != (limits{}) {
		x.known = append(x.known[max(0, len(x.known)+1-maxKnownLimits):], knownLimits{s.id, l})
	}
}

// formerLimits returns the limits that an earlier connection of the replica has found.
func (r *Replica) formerLimits() limits {
	r.x.mu.Lock()
	defer r.x.mu.Unlock()
	for _, k := range r.x.known {
		if r.requested != nil && k.id == r.requested.ID {
			return k.limits
		}
	}
	return limits{}
}

// checkChange returns a *lackError if the replica would ignore c, or apply it to another database.
func (l limits) checkChange(c *backlog.Change, d dialect) error {
	if l == (limits{}) {
		return nil
	}
	if l.noSearch && d.sendsIndexes() && types.IsIndexCommand(commandName(c.RESP)) {
		return errNoSearch
	}
	var used backlog.Types
	if len(c.Keys) > 0 && string(commandName(c.RESP)) != "DEL" {
		used = used.With(c.Type)
	}
	return l.check(highestDB(c)+1, used)
}

// checkFile returns a *lackError if the replica would exit while loading file.
func (l limits) checkFile(file *rdbfile.File) error {
	if needs, _ := file.NeedsSearch(); needs && l.noSearch {
		return errNoSearch
	}
	return l.check(file.Databases(), file.Types())
}

var errNoSearch = &lackError{
	"it has not loaded the search module, although export-target says so",
	"Add " + rdbfile.NoIndexes + " to the node's export-target, or load the module in the replica. " + reattach,
}

func (l limits) check(databases int, used backlog.Types) error {
	if l.databases > 0 && databases > l.databases {
		return &lackError{
			fmt.Sprintf("it has %d databases, and database %d is in use", l.databases, databases-1),
			fmt.Sprintf("Restart the replica with databases %d or more. %s", databases, reattach),
		}
	}
	if missing := used & l.types; missing != 0 {
		return &lackError{
			"it has not loaded the module for " + typeNames(missing) + ", although export-target says so",
			"Load the module in the replica, or delete those keys. " + reattach,
		}
	}
	return nil
}

// reattach gives the replica a new ID, which has no known limits.
const reattach = "Then run REPLICAOF NO ONE there, and attach it again."

// lackError reports that a replica cannot hold the data. It names no key.
type lackError struct{ reason, remedy string }

func (e *lackError) Error() string {
	return "the replica cannot follow, because " + e.reason + ". " + e.remedy
}

func typeNames(set backlog.Types) (names string) {
	for _, row := range types.Table().Rows() {
		if set.Contains(backlog.Type(row.ID)) {
			names += ", " + types.Table().Storage().Name(keyspace.Type(row.ID))
		}
	}
	return names[min(2, len(names)):]
}

var allModuleTypes = sync.OnceValue(func() backlog.Types { return targetByName(defaultReplicaTarget).LackingTypes() })

// moduleTypes returns the types of the modules that the replica is said to have.
func (d dialect) moduleTypes() backlog.Types { return allModuleTypes() &^ d.lacking }

// sendsIndexes reports whether the replica is said to have the search module.
func (d dialect) sendsIndexes() bool { return d.target.Search().Searches() }

// highestDB returns the highest number of a database that c selects or names.
func highestDB(c *backlog.Change) int {
	switch name := commandName(c.RESP); {
	case bytes.Equal(name, []byte("MOVE")), bytes.Equal(name, []byte("COPY")):
		return max(c.DB, destination(c.Args(nil)))
	case bytes.Equal(name, []byte("SWAPDB")):
		args := c.Args(nil)
		first, _ := decimal.ParseInt(args[1])
		second, _ := decimal.ParseInt(args[2])
		return max(c.DB, int(first), int(second))
	}
	return c.DB
}
