package export

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
)

// Stall describes a replica that gets no changes until the operator acts. It names no key.
type Stall struct {
	Replica string // the address that it has announced
	Reason  string // completes "because ..."
	Remedy  string

	at time.Time // of its last attempt
}

// Stalls returns the replicas that have been refused in the last minute, and have not synced since.
func (x *Exports) Stalls() []Stall {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(x.stalls), func(s Stall) bool { return time.Since(s.at) > rejectionReportTTL })
}

func (r *Replica) address() string { return net.JoinHostPort(r.Host, strconv.Itoa(r.Port)) }

// noteStallLocked records why the connection has ended, if another attempt would end the same way.
func (r *Replica) noteStallLocked(why error) {
	lack := asLack(why)
	if s := r.stream; lack == nil && s != nil && r.online && s.tail.acked == 0 {
		lack = r.unloaded
	}
	if lack == nil || r.RDBOnly {
		return
	}
	r.clearStallLocked()
	stalls := r.x.stalls
	r.x.stalls = append(stalls[max(0, len(stalls)+1-MaxReplicas):], Stall{r.address(), lack.reason, lack.remedy, time.Now()})
}

// describeUnloaded returns the likely cause if a replica disconnects without loading file, or nil if every Redis can
// load it.
func describeUnloaded(file *rdbfile.File) *lackError {
	var needs []string
	if n := file.Databases(); n > fsm.BaseDatabases {
		needs = append(needs, fmt.Sprintf("%d databases", n))
	}
	if modules := file.Types() & allModuleTypes(); modules != 0 {
		needs = append(needs, "the module for "+typeNames(modules))
	}
	if search, _ := file.NeedsSearch(); search {
		needs = append(needs, "the search module")
	}
	if needs == nil {
		return nil
	}
	return &lackError{
		"it has not loaded a file that needs " + strings.Join(needs, " and "),
		"Check its log: Redis exits if it has too few databases, or lacks a module that the node's export-target promises.",
	}
}

func (r *Replica) clearStallLocked() {
	r.x.stalls = slices.DeleteFunc(r.x.stalls, func(s Stall) bool { return s.Replica == r.address() })
}

// asLack describes an error that means that a replica cannot hold the data, and returns nil for any other.
func asLack(err error) *lackError {
	if lack, ok := errors.AsType[*lackError](err); ok {
		return lack
	}
	if refusal, ok := errors.AsType[*rdbfile.ModuleError](err); ok {
		var missing backlog.Types
		for _, keys := range refusal.Types {
			missing = missing.With(backlog.Type(keys.Type))
		}
		return &lackError{
			"it is not known to have the module for " + typeNames(missing),
			"Load the module in the replica and name it in the node's export-target, as in redis-8 or redis-7.4+json+bloom; or delete those keys.",
		}
	}
	if errors.Is(err, rdbfile.ErrFieldExpiry) {
		return &lackError{"it is not known to support hash field TTLs", "On the node, " + ttlLossHint + "."}
	}
	return nil
}
