package importer

import (
	"fmt"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// A member with data tiering has two limits: its disk holds all data, and its memory holds the keys and the values that
// cannot go cold. Those are called resident here.

// tierLimits is what a file needs of the memory of a group's members with tiering. Sizes are in bytes.
type tierLimits struct {
	member          string // the one with the least room, or ""
	resident, limit int64  // of that member

	fileSize, fileResident int64 // of the file's keys
}

// readTierLimits replaces the limit from readLimits, which holds only until more values go cold.
func (t *target) readTierLimits(conn *client.Conn) error {
	t.limit, t.limitName = t.maxMemory, "maxmemory"
	var report diagnosis.Report
	if err := diagnose(conn, &report); err != nil {
		return err
	}
	t.setTierLimits(&report)
	return nil
}

func (t *target) setTierLimits(report *diagnosis.Report) {
	for _, member := range report.Members {
		if member.Node == nil {
			continue
		}
		m, tier := &member.Node.Memory, member.Node.Tiering
		if tier != nil {
			t.lowerLimit(tier.Capacity, "the disk of "+member.ID)
		}
		switch {
		case m.Limit == 0:
		case tier == nil:
			name := "the memory of " + member.ID + ", which has no --data-tiering,"
			if t.lowerLimit(max(m.Data+m.Room, 1), name); t.evicts {
				t.lowerLimit(m.CacheSize, name)
			}
		default:
			if limit := m.Data - tier.Cold + m.Room; t.tier.member == "" || limit-tier.Pinned < t.tier.limit-t.tier.resident {
				t.tier.member, t.tier.resident, t.tier.limit = member.ID, tier.Pinned, limit
			}
		}
	}
}

// add counts a key of the file.
func (t *target) add(k sizedKey) {
	t.adds += k.memory
	t.tier.fileSize, t.tier.fileResident = t.tier.fileSize+k.memory, t.tier.fileResident+residentSize(k)
}

const (
	// stubSize is about the memory of a key with a cold value, apart from its name.
	stubSize = 60
	// A long list, stream or time series keeps its ends in memory, and about 1/indexDivisor of the rest.
	endsSize, indexDivisor = 64 << 10, 100
)

// residentSize estimates the memory that a key takes once as much of it as possible is cold.
func residentSize(k sizedKey) int64 {
	r := k.record
	stub := stubSize + int64(len(r.Key))
	switch {
	case r.Kind == rdb.Stream, r.Module == "TSDB-TYPE", r.Kind == rdb.List && k.memory > fsm.MaxColdSize:
		return min(k.memory, endsSize+k.memory/indexDivisor)
	case r.Kind == rdb.Module && r.Module != "ReJSON-RL", k.memory > fsm.MaxColdSize:
		return k.memory
	case r.Size < fsm.MinColdSize && k.memory < stub+8*fsm.MinColdSize: // a collection's Size may be compressed
		return k.memory
	}
	return stub
}

// checkResident returns an error if the resident data would not fit. It assumes that the keys which are replaced or
// skipped are like the others.
func (t *target) checkResident() error {
	tier := &t.tier
	if tier.member == "" || t.adds <= 0 {
		return nil
	}
	part := func(n, of, all int64) int64 { return int64(float64(n) * float64(of) / float64(max(all, 1))) }
	need := part(tier.fileResident, t.adds, tier.fileSize) + part(tier.resident, max(t.used-t.frees, 0), t.used)
	if need <= tier.limit {
		return nil
	}
	return fmt.Errorf("the data does not fit: the keys of %s and the values that cannot go cold would take about %s, but the memory of %s holds %s; "+
		"add memory, or use --force to accept eviction or a partial load", t, progress.Size(need), tier.member, progress.Size(max(tier.limit, 0)))
}

// tieringHint returns an addition to the error for data that exceeds t.limit, or "".
func (t *target) tieringHint() string {
	if t.limitName != nodeMemoryLimitName || t.tier.fileResident > t.limit {
		return ""
	}
	return "; with --data-tiering yes, the nodes would keep most values on disk"
}
