package cli

import (
	"context"
	"math"
	"os"
	"path/filepath"

	"github.com/raftkv/raftkv/cluster/coldstore"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/tiering"
)

// hotPercent is the default budget for hot data, in percent of the usable memory. With the cache, the pages' overhead and
// the lag of spilling, the data then takes about 70%.
const hotPercent = 35

// spillMarginPercent is the free memory, in percent of the limit, below which values go cold before the budget is reached.
const spillMarginPercent = 2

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
	p.tiering = tiering.New(p.machine, p.log)
	newFiles := func() fsm.ColdFiles { return p.tiering.TimeReads(p.cold.NewFiles()) }
	cfg := &fsm.Tiering{NewFiles: newFiles, Budget: budget, Room: p.coldRoom, DiskLow: p.diskLow, Fail: func(err error) {
		p.fatal("cannot read a cold value; exiting", p.node.ColdDamage(err))
	}}
	if p.heap != nil {
		cfg.Heap, cfg.Exhausted = p.heap, func(err error) {
			p.fatal("the values that the log changes fit neither in memory nor on disk; free disk space or add memory; exiting", err)
		}
	}
	p.machine.SetTiering(cfg)
}

// runTiering deletes the cold values of an earlier process, and spills values until ctx is done. The node must have locked
// its data directory.
func (p *process) runTiering(ctx context.Context) {
	p.watchTiering(ctx)
	prepare := func() error { return os.RemoveAll(p.coldDir()) }
	if p.cold != nil {
		prepare = p.cold.Prepare
		go p.machine.Spiller().Run(ctx)
	}
	if err := prepare(); err != nil {
		p.log.Warn("cannot delete the cold values of the previous run", "error", err)
	}
}
