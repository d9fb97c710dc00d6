package disk

import (
	"math"
	"testing"

	"golang.org/x/sys/unix"
)

const mib = 1 << 20

type fakeCompactor struct {
	needs      int64
	compacting bool
}

func (c *fakeCompactor) SnapshotNeeds() int64 { return c.needs }
func (c *fakeCompactor) Compacting() bool     { return c.compacting }
func (c *fakeCompactor) Writing() bool        { return false }

// measureAt measures a volume with the given sizes.
func (d *testDisk) measureAt(free, total int64) {
	d.statfs = func(_ string, s *unix.Statfs_t) error {
		*s = unix.Statfs_t{Bsize: 4096, Bavail: uint64(free / 4096), Blocks: uint64(total / 4096)}
		return nil
	}
	d.detectCopyOnWrite()
	d.Measure()
}

func TestReserve(t *testing.T) {
	tests := []struct {
		name                        string
		flag, total, free, snapshot int64
		compacting                  bool
		reserve                     int64
		low                         bool
	}{
		{name: "large volume", total: 100_000, free: 63, reserve: 64, low: true},
		{name: "unknown size", free: 64, reserve: 64},
		{name: "small volume", total: 128, free: 8, reserve: 8},
		{name: "next snapshot", total: 128, free: 37, snapshot: 30, reserve: 38, low: true},
		{name: "compacting", total: 128, free: 37, snapshot: 30, compacting: true, reserve: 38},
		{name: "compacting, but out of space", total: 128, free: 3, compacting: true, reserve: 8, low: true},
		{name: "the flag is exact", flag: 20, total: 128, free: 21, snapshot: 30, reserve: 20},
	}
	for _, tt := range tests {
		d := newTestDisk(t)
		d.cfg.Reserve, d.compactor = tt.flag*mib, fakeCompactor{tt.snapshot * mib, tt.compacting}
		d.measureAt(tt.free*mib, tt.total*mib)
		if got := d.Space().Reserve / mib; got != tt.reserve || d.Low() != tt.low {
			t.Errorf("%s: reserve %d MiB, low %v; want %d, %v", tt.name, got, d.Low(), tt.reserve, tt.low)
		}
	}
}

// Deletes use the log's own space first and then the ballast, and leave some for FLUSHALL and elections.
func TestClaimForDeletes(t *testing.T) {
	d := newTestDisk(t)
	d.measureAt(500*mib, 1024*mib)
	for i, step := range []struct {
		free, size, unused int64
		flush, ok, ballast bool
	}{
		{size: 100, unused: mib, ok: true, ballast: true},
		{size: 3 * mib, ballast: true},
		{size: 100, ok: true},
		{free: 3 * mib, size: 100, ok: true},
		{free: 2 * mib, size: 100},
		{free: 2 * mib, size: 100, flush: true, ok: true},
		{free: mib, size: 100, flush: true},
		{free: 500 * mib, size: 100, ok: true, ballast: true},
	} {
		d.measureAt(step.free, 1024*mib)
		if ok := d.ClaimForDeletes(step.size, step.unused, step.flush); ok != step.ok || d.hasBallast.Load() != step.ballast {
			t.Errorf("step %d: accepted %v, ballast %v; want %+v", i, ok, d.hasBallast.Load(), step)
		}
	}
}

func TestMetadataLeavesSpaceForDeletes(t *testing.T) {
	const unlimited = math.MaxInt64
	for _, tt := range []struct {
		name                                  string
		flag, free, snapshot, size, allowance int64
		want                                  bool
	}{
		{name: "first half of the reserve", free: 33 * mib, size: 100, allowance: unlimited, want: true},
		{name: "second half of the reserve", free: 32 * mib, size: 100, allowance: unlimited},
		{name: "large change", free: 40 * mib, size: 5 * mib, allowance: unlimited},
		{name: "large change in the next snapshot's space", free: 60 * mib, snapshot: 30 * mib, size: 5000, allowance: unlimited},
		{name: "small change in the next snapshot's space", free: 60 * mib, snapshot: 30 * mib, size: 100, allowance: unlimited, want: true},
		{name: "large fixed reserve", flag: 500 * mib, free: 33 * mib, size: 100, allowance: unlimited, want: true},
		{name: "small fixed reserve", flag: 8 * mib, free: 5 * mib, size: 100, allowance: unlimited, want: true},
		{name: "followers have space", free: 500 * mib, size: 100, allowance: 3 * mib, want: true},
		{name: "followers have space only for deletes", free: 500 * mib, size: 100, allowance: mib},
	} {
		d := newTestDisk(t)
		d.cfg.Reserve, d.compactor = tt.flag, fakeCompactor{needs: tt.snapshot}
		d.measureAt(tt.free, 1024*mib)
		d.overdraft.Store(maxOverdraft)
		if got := d.ClaimForMetadata(tt.size, 0, tt.allowance); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

// A few small changes may use the space for deletes, so that access can be revoked while a compaction ends.
func TestMetadataOverdraft(t *testing.T) {
	const unlimited, small = math.MaxInt64, maxSmallMetadata
	d := newTestDisk(t)
	for _, tt := range []struct {
		name                        string
		free, size, allowance, want int64 // want is the total size of the accepted changes
		noBallast                   bool
	}{
		{name: "leader", free: mib, size: small, allowance: unlimited, want: maxOverdraft},
		{name: "followers", free: 500 * mib, size: small, allowance: mib, want: maxOverdraft},
		{name: "large changes", free: mib, size: small + 1, allowance: unlimited},
		{name: "only the ballast is left", free: maxSmallAppend, size: small, allowance: unlimited},
		{name: "the ballast has been released", free: 3 * mib, size: small, allowance: unlimited, noBallast: true},
		{name: "followers have only their ballast", free: 500 * mib, size: small, allowance: maxSmallAppend / 2},
	} {
		d.measureAt(500*mib, 1024*mib)
		d.ResetOverdraft()
		if tt.noBallast {
			d.dropBallast()
		}
		d.measureAt(tt.free, 1024*mib)
		var got int64
		for got < mib && d.ClaimForMetadata(tt.size, 0, tt.allowance) {
			got += tt.size
		}
		if got != tt.want {
			t.Errorf("%s: accepted %d bytes, want %d", tt.name, got, tt.want)
		}
	}
}

func TestMetadataSharesAnEntryWithOtherProposals(t *testing.T) {
	const size, claimed = 100, 20 * mib
	d := newTestDisk(t)
	d.measureAt(40*mib, 1024*mib)
	d.overdraft.Store(maxOverdraft)
	if !d.ClaimForMetadata(size, 0, math.MaxInt64) {
		t.Error("the change was refused in an entry of its own")
	}
	if d.ClaimForMetadata(size, claimed, math.MaxInt64) {
		t.Error("the change was accepted after proposals that take the free space")
	}
}

func TestDeleteAllowance(t *testing.T) {
	for _, tt := range []struct {
		free, unused, want int64
		ballast            bool
	}{
		{free: 10 * mib, ballast: true, want: 5 * mib},
		{unused: mib, ballast: true, want: mib / 2},
		{ballast: true, want: maxSmallAppend / 2},
		{free: 4 * mib, want: mib},
		{free: mib, unused: mib},
	} {
		d := newTestDisk(t)
		if d.measureAt(500*mib, 1024*mib); !tt.ballast {
			d.dropBallast()
		}
		d.measureAt(tt.free, 1024*mib)
		if got := d.DeleteAllowance(tt.unused); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}
