package cli

import (
	"cmp"
	"context"
	"math"
	"path/filepath"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/server/observe/metrics"
	"github.com/raftkv/raftkv/server/tiering"
)

var (
	descColdKeys     = metrics.NewGauge("cold_keys", "Keys whose values are on this node's disk.")
	descColdBytes    = metrics.NewGauge("cold_data_bytes", "The part of the data that is on this node's disk instead of in memory.")
	descColdPinned   = metrics.NewGauge("cold_pinned_data_bytes", "An estimate of the data that data tiering must keep in memory, such as the keys.")
	descColdFiles    = metrics.NewGauge("cold_files_bytes", "Size of the files that hold the values which data tiering has moved to disk.")
	descColdReads    = metrics.NewCounter("cold_reads_total", "Reads of values that data tiering has moved to disk, by where they were found: cache or disk.", "source")
	descColdReadTime = metrics.NewHistogram("cold_read_duration_seconds", "Time to read one cold value from disk.")
	descColdCapacity = metrics.NewGauge("cold_disk_capacity_bytes", "The most data that this node's volume holds with data tiering.")
	descColdFullIn   = metrics.NewGauge("cold_disk_full_in_seconds", "When the disk will be full if the data keeps growing; +Inf if it is not growing.")
)

func (p *process) tieredSize() tiering.SizeFile {
	return tiering.SizeFile(filepath.Join(absPath(p.cfg.DataDir), datadir.TieredSizeFile))
}

// checkFitsWithoutTiering returns an error if loading the data would get the process killed, because tiering was turned off.
func (p *process) checkFitsWithoutTiering() error {
	if p.tiering != nil {
		return nil
	}
	return p.tieredSize().CheckFits(p.limiter.Limit().Usable)
}

// watchTiering monitors the cold values until ctx is done. The node must have locked its data directory.
func (p *process) watchTiering(ctx context.Context) {
	if p.tiering == nil {
		p.tieredSize().Remove()
		return
	}
	p.metrics.Register(p.collectTiering)
	go p.tiering.Run(ctx, p.node)
	go tiering.WatchHangs(ctx, p.node.HungColdIO, p.server.SetDiskStuck)
	go p.tieredSize().Follow(ctx, p.machine, p.node)
}

// coldRoom implements fsm.Tiering.Room.
func (p *process) coldRoom() int64 {
	if p.node == nil { // Redis's files are being taken over
		return math.MaxInt64
	}
	return p.node.ColdRoom()
}

// diskLow implements fsm.Tiering.DiskLow.
func (p *process) diskLow() bool { return p.node != nil && p.node.DiskLow() }

// tierSizes implements memory.Config.Tier. Until the cluster version has tiering, all data counts as being in memory, so
// the cluster accepts only what the previous binary can load.
func (p *process) tierSizes() (cold, capacity int64) {
	if !p.machine.TieringInEffect() {
		return 0, 0
	}
	return p.machine.ColdBytes(), cmp.Or(p.node.DiskCapacity(), math.MaxInt64/4) // the volume's size may be unknown
}

func (p *process) collectTiering(out metrics.Scrape) {
	s, t, times := p.machine.TieringStats(), p.tiering.Status(), p.tiering.ReadTimes()
	out.Int(descColdKeys, t.Keys)
	out.Int(descColdBytes, t.Cold)
	out.Int(descColdPinned, t.Pinned)
	out.Int(descColdFiles, t.Files)
	out.Int(descColdReads, s.Hits, "cache")
	out.Int(descColdReads, s.Misses, "disk")
	out.Durations(descColdReadTime, &times)
	out.Int(descColdCapacity, t.Capacity)
	out.Float(descColdFullIn, cmp.Or(t.FullIn, math.Inf(1)))
}
