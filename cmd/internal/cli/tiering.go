package cli

import (
	"context"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/raftkv/raftkv/cluster/coldstore"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/observe/metrics"
)

// hotPercent is the default budget for hot data, in percent of the usable memory. With the cache, the pages' overhead and
// the lag of spilling, the data then takes about 70%.
const hotPercent = 35

var (
	descColdKeys   = metrics.NewGauge("cold_keys", "Keys whose values are on this node's disk.")
	descColdBytes  = metrics.NewGauge("cold_data_bytes", "The part of the data that is on this node's disk instead of in memory.")
	descColdPinned = metrics.NewGauge("cold_pinned_data_bytes", "The data that cannot go cold, if it exceeds --data-tiering-memory.")
	descColdFiles  = metrics.NewGauge("cold_files_bytes", "Size of the files with cold values.")
	descColdReads  = metrics.NewCounter("cold_reads_total", "Uses of cold values, by source: cache or disk.", "source")
)

func (p *process) coldDir() string { return filepath.Join(absPath(p.cfg.DataDir), datadir.ColdDir) }

// setUpTiering lets the Machine keep values on disk, if so configured. It must precede loading.
func (p *process) setUpTiering() {
	if p.cfg.DataTiering != "yes" {
		return
	}
	p.cold = coldstore.New(p.coldDir())
	budget := int64(p.cfg.DataTieringMemory)
	if usable := p.limiter.Limit().Usable; budget == 0 && usable != 0 {
		budget = usable / 100 * hotPercent
	} else if budget == 0 {
		budget = math.MaxInt64 / 2
		p.log.Warn("no value will go cold, because the memory limit is unknown; set --data-tiering-memory")
	}
	p.machine.SetTiering(&fsm.Tiering{NewFiles: p.cold.NewFiles, Budget: budget, Fail: func(err error) {
		p.log.Error("cannot read a cold value; exiting, because a restart rebuilds the files from the snapshot and the log", "error", err)
		os.Exit(1)
	}})
}

// runTiering deletes the cold values of an earlier process, and spills values until ctx is done. The node must have locked
// its data directory.
func (p *process) runTiering(ctx context.Context) {
	prepare := func() error { return os.RemoveAll(p.coldDir()) }
	if p.cold != nil {
		prepare = p.cold.Prepare
		p.metrics.Register(p.collectTiering)
		go p.machine.Spiller().Run(ctx)
		go p.logSpillFailures(ctx)
	}
	if err := prepare(); err != nil {
		p.log.Warn("cannot delete the cold values of the previous run", "error", err)
	}
}

func (p *process) logSpillFailures(ctx context.Context) {
	for failing := false; sleep.For(ctx, time.Second); {
		switch err := p.machine.TieringStats().Err; {
		case err != nil && !failing:
			p.log.Warn("cannot write cold values; the data can only grow until the memory is full", "error", err)
			failing = true
		case err == nil && failing:
			p.log.Info("cold values can be written again")
			failing = false
		}
	}
}

func (p *process) collectTiering(out metrics.Scrape) {
	s := p.machine.TieringStats()
	out.Int(descColdKeys, s.Keys)
	out.Int(descColdBytes, s.Bytes)
	out.Int(descColdPinned, s.Pinned)
	out.Int(descColdFiles, s.FileBytes)
	out.Int(descColdReads, s.Hits, "cache")
	out.Int(descColdReads, s.Misses, "disk")
}
