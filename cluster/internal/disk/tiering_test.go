package disk

import "testing"

func TestSpareSpaceLeavesTheDiskUsable(t *testing.T) {
	const total, free = 200 * mib, 100 * mib
	d := newTestDisk(t)
	d.cfg.Reserve, d.compactor.needs = 0, mib
	d.cfg.ColdFiles = func() (int64, bool) { return 60 * mib, true }
	d.measureAt(free, total)
	spare, err := d.Spare()
	must(t, err)
	if spare < 60*mib {
		t.Errorf("%d MiB are spare, too little for a copy of the data", spare/mib)
	}
	if d.measureAt(free-spare-d.Space().Compaction, total); d.Low() {
		t.Errorf("the disk is low after %d spare MiB and a compaction were written", spare/mib)
	}
}
