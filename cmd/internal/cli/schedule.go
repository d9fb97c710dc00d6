package cli

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster"
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/offline"
	"github.com/raftkv/raftkv/cluster/sys/statfs"
	"github.com/raftkv/raftkv/cluster/sys/throttle"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/backup/archive"
	"github.com/raftkv/raftkv/server/backup/shipper"
	"github.com/raftkv/raftkv/server/backup/store"
	"github.com/raftkv/raftkv/server/commands"
)

// backups holds a node's backup components.
type backups struct {
	source   *backup.Source
	store    store.Store      // nil without --backup-to
	schedule *backup.Schedule // nil without --backup-to

	credentials func() store.CredentialStatus // nil unless the store is on S3

	diskReserve int64 // --disk-reserve
	dataDisk    func() api.DiskSpace

	// These are nil unless changes are archived.
	archive  store.Store
	tail     *shipper.Tail
	archiver *shipper.Archiver
}

// archiveHeadroom is the disk space that the archive leaves for the Raft log and snapshots, in
// addition to minFreeSpace and twice the size of the data. It is less on a small volume.
const archiveHeadroom = 128 << 20

// minFreeSpace returns the space that a backup must leave free on a volume of total bytes. It exceeds
// the node's reserve, so that the log can grow during the backup without the node refusing writes.
func (b *backups) minFreeSpace(total int64) int64 {
	base := cmp.Or(b.diskReserve, cluster.DefaultDiskReserve(total))
	if data := b.dataDisk(); data.Total == total { // probably the same volume
		return max(data.Reserve, base) + base/2
	}
	return base + base/2
}

// open validates the backup settings. It does not contact the store, because a node must start even
// if the store is unreachable.
func (b *backups) open(cfg *config.Config, m *fsm.Machine, log *slog.Logger) error {
	switch {
	case store.IsS3(cfg.BackupTo):
		bucket, err := store.NewS3(cfg.BackupTo, s3Config(cfg.S3, log))
		if err != nil {
			return config.Usagef("--backup-to: %v", err)
		}
		b.store, b.archive, b.credentials = bucket, bucket.Sub(archive.Subdirectory), bucket.Credentials
	case cfg.BackupTo != "":
		dir := store.Dir{Path: absPath(cfg.BackupTo), AutoCreate: true, Reserve: b.minFreeSpace}
		b.store = dir
		dir.Path = dir.Location(archive.Subdirectory)
		dir.Reserve = func(total int64) int64 {
			return b.minFreeSpace(total) + statfs.Scale(archiveHeadroom, total) + 2*m.Bytes()
		}
		b.archive = dir
	}
	if b.store != nil && cfg.BackupArchive != "no" {
		b.tail = shipper.NewTail(m)
	}
	return nil
}

// tap returns the value of cluster.Config.Tap.
func (b *backups) tap() cluster.LogTap {
	if b.tail == nil {
		return nil
	}
	return b.tail
}

// initBackups creates the backup source and schedule. It must be called after openNode, which locks
// the data directory.
func (p *process) initBackups() {
	b := &p.backups
	b.source = backup.NewSource(p.machine, p.node)
	b.diskReserve, b.dataDisk = int64(p.cfg.DiskReserve), func() api.DiskSpace { return p.node.Local().Disk }
	b.source.Reserve, b.source.Keys, b.source.LacksKeys = b.minFreeSpace, p.keys, p.node.LacksKeys
	b.source.Pace = func(ctx context.Context, w io.Writer, urgency func() float64) io.Writer {
		return throttle.NewOptionalWriter(ctx, w, urgency)
	}
	b.source.ServeGroups(p.node.Groups, p.node.HoldWrites)
	if faults.On(faults.StaleBackup) {
		b.source.Snapshot = staleSnapshots(p.machine)
	}
	// Remove a partial dump left by a crash. If this fails, the next SAVE reports the error.
	_ = store.Dir{Path: p.cfg.DataDir}.Remove(context.Background(), commands.DumpFile+store.Unfinished)
	if b.store != nil {
		b.schedule = &backup.Schedule{
			Source: b.source, Store: b.store, Every: p.cfg.BackupEvery, Keep: p.cfg.BackupKeep, KeepFor: time.Duration(p.cfg.BackupKeepFor),
			NodeID: p.cfg.NodeID, Members: p.node.Members, Wall: p.node.Wall, Log: p.log, Events: p.events, Credentials: b.credentials,
		}
	}
	if b.tail != nil {
		if usable := p.limiter.Limit().Usable; usable != 0 {
			b.tail.UseLog(p.node.ReadEntry, usable)
		}
		var spacing time.Duration
		if store.IsS3(p.cfg.BackupTo) {
			spacing = shipper.S3HeadSpacing
		}
		b.archiver = shipper.Start(shipper.Config{
			Interval: p.cfg.BackupArchiveEvery, HeadSpacing: spacing, Group: p.cfg.Group, Replaces: offline.FormerClusters(p.cfg.DataDir),
			Tail: b.tail, Source: b.source, Store: b.archive, Every: p.cfg.BackupEvery, KeepFor: time.Duration(p.cfg.BackupKeepFor),
			NodeID: p.cfg.NodeID, Members: p.node.Members, RetiredBy: p.node.RetiredBy, Wall: p.node.Wall, Log: p.log, Events: p.events,
		})
		p.metrics.Register(b.archiver.Collect)
	}
}

// stats returns the callback for metrics.Source.Backups, or nil if no backups are scheduled.
func (b *backups) stats() func() (last, failures int64) {
	if b.schedule == nil {
		return nil
	}
	return func() (last, failures int64) {
		st := b.schedule.Status()
		return st.Last, st.Failures
	}
}

// staleSnapshots implements faults.StaleBackup: each call returns the snapshot taken by the
// previous call.
func staleSnapshots(m *fsm.Machine) func() *fsm.Snapshot {
	var last atomic.Pointer[fsm.Snapshot]
	return func() *fsm.Snapshot {
		if before := last.Swap(m.Snapshot()); before != nil {
			return before
		}
		return m.Snapshot()
	}
}
