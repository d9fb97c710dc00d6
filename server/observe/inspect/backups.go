package inspect

import (
	"context"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/backup/archive"
	"github.com/raftkv/raftkv/server/backup/shipper"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

const (
	// maxListed limits the files, and the ranges, of a BackupReport to the newest.
	maxListed = 200
	// listTimeout limits the time to list the backup store.
	listTimeout = 10 * time.Second
)

// A BackupReport describes one node's backup store. Location is empty if the node has none.
type BackupReport struct {
	Time     time.Time      `json:"time"`
	Location string         `json:"location"`
	Every    float64        `json:"every_seconds"`
	Keep     int            `json:"keep"`
	Failing  bool           `json:"failing"`
	Files    []backup.Entry `json:"files"` // newest first
	Archive  *ArchiveReport `json:"archive,omitempty"`
	Error    string         `json:"error,omitempty"` // why the store could not be listed
}

// An ArchiveReport describes the archive for point-in-time recovery.
type ArchiveReport struct {
	Writer string       `json:"writer"`
	Lag    float64      `json:"lag_seconds"`
	Error  string       `json:"error,omitempty"`
	Ranges []Restorable `json:"ranges"` // newest first
}

// Restorable is a period in which every state can be restored.
type Restorable struct {
	From LogPoint `json:"from"`
	To   LogPoint `json:"to"`
}

// A LogPoint is a log index and its time.
type LogPoint struct {
	Index uint64    `json:"index"`
	Time  time.Time `json:"time"`
}

// Backups lists the stores of a schedule and an archiver. Either may be nil.
func Backups(ctx context.Context, s *backup.Schedule, a *shipper.Archiver) BackupReport {
	r := BackupReport{Time: time.Now(), Files: []backup.Entry{}}
	if s == nil {
		return r
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	r.Location, r.Every, r.Keep, r.Failing = s.Store.Location(""), s.Every.Seconds(), s.Keep, s.Status().Failing
	files, err := s.Entries(ctx)
	r.Files = append(r.Files, files[:min(len(files), maxListed)]...)
	if st := a.Status(); st.Enabled {
		r.Archive = &ArchiveReport{Writer: st.Writer, Lag: st.Lag.Seconds(), Error: st.Error, Ranges: []Restorable{}}
		if err == nil {
			err = r.Archive.listRanges(ctx, a)
		}
	}
	if err != nil {
		r.Error = "cannot list the backup store: " + err.Error()
	}
	return r
}

func (r *ArchiveReport) listRanges(ctx context.Context, a *shipper.Archiver) error {
	cluster := a.Source.Machine.ClusterID()
	listings, err := archive.List(ctx, a.Store, cluster)
	point := func(p archive.Point) LogPoint { return LogPoint{p.Index, time.UnixMilli(p.Time)} }
	for _, c := range listings {
		if c.Cluster != cluster {
			continue
		}
		ranges := verifiedRanges(c, a.Status())
		for i := len(ranges) - 1; i >= 0 && len(r.Ranges) < maxListed; i-- {
			r.Ranges = append(r.Ranges, Restorable{point(ranges[i].From), point(ranges[i].To)})
		}
	}
	return err
}

// verifiedRanges returns the ranges of c, without what the writer has found to be lost.
func verifiedRanges(c *archive.Listing, st shipper.Status) []archive.Range {
	if !st.Restorable { // only raftkv restore --list can tell how much is left
		return nil
	}
	c.Exclude(func(f archive.File) bool {
		return slices.ContainsFunc(st.History.Gaps, func(g archive.Gap) bool {
			if f.Base {
				return g.From.Index <= f.Last.Index && f.Last.Index < g.To.Index
			}
			return g.From.Index < f.Last.Index && f.Last.Index <= g.To.Index
		})
	})
	ranges := c.Ranges()
	for _, g := range st.History.Gaps {
		if g.To.Index == 0 { // of another group
			ranges = withoutPeriod(ranges, g)
		}
	}
	return ranges
}

func withoutPeriod(ranges []archive.Range, g archive.Gap) (rest []archive.Range) {
	for _, r := range ranges {
		if r.To.Time <= g.From.Time || g.To.Time <= r.From.Time {
			rest = append(rest, r)
			continue
		}
		if r.From.Time < g.From.Time {
			rest = append(rest, archive.Range{From: r.From, To: g.From})
		}
		if g.To.Time < r.To.Time {
			rest = append(rest, archive.Range{From: g.To, To: r.To})
		}
	}
	return rest
}

// ArchiveCheck converts the status of the archive's writer.
func ArchiveCheck(st shipper.Status) diagnosis.ArchiveCheck {
	c := diagnosis.ArchiveCheck{Broken: !st.HasBase && st.History.Oldest.Index != 0, Absent: st.History.Absent, Upkeep: st.Upkeep}
	for _, g := range st.History.Gaps {
		c.Gaps = append(c.Gaps, [2]time.Time{time.UnixMilli(g.From.Time), time.UnixMilli(g.To.Time)})
	}
	return c
}

// homeArchive asks the home group about the archive, from another group.
func (in *Inspector) homeArchive() (c diagnosis.ArchiveCheck) {
	if s := in.cfg.Sharding(); s.Group != shard.Home && s.GroupStatus == shard.Active {
		ctx, cancel := context.WithTimeout(context.Background(), in.queryTimeout())
		defer cancel()
		c, _ = topicArchive.Call(ctx, in.cfg.Groups.Call, shard.Home, api.Empty{}) // an unreachable group has its own finding
	}
	return c
}
