package disk

import (
	"math"

	"github.com/raftkv/raftkv/cluster/api"
)

// The space that is reserved for compacting cold values is a fraction of their files, and holds at least one file.
const compactionDivisor, minCompaction = 32, 8 << 20

// measureTiering adds what concerns cold values to a measurement of the volume.
func (d *Disk) measureTiering(s *Space) {
	if d.cfg.ColdFiles == nil {
		return
	}
	files, tiering := d.cfg.ColdFiles()
	if !tiering {
		return
	}
	s.coldFiles, s.Compaction = files, min(max(files/compactionDivisor, minCompaction), files)
	if s.Total > 0 {
		s.Capacity = max((s.Total-s.Base)/api.TieredDiskFactor, 1)
	}
}

// Spare is like Unreserved, for a file that only another node needs. With data tiering, such a file must not make the
// disk low. So it leaves the whole reserve free, and also the space that a compaction may take meanwhile.
func (d *Disk) Spare() (int64, error) {
	s := d.Space()
	if s.Capacity == 0 {
		return d.Unreserved()
	}
	free, err := d.Free()
	return free - s.Reserve - s.Compaction, err
}

// ColdRoom estimates the bytes by which the files of cold values may grow. It leaves space for deletes, and for the
// snapshot that releases compacted files. It is 0 without data tiering, and may be negative.
func (d *Disk) ColdRoom() int64 {
	if d.cfg.ColdFiles == nil {
		return 0
	}
	files, tiering := d.cfg.ColdFiles()
	s, free := d.estimate()
	switch {
	case !tiering:
		return 0
	case s.Total == 0:
		return math.MaxInt64 / 2
	}
	return free - max(files-s.coldFiles, 0) - s.Base/2 - s.Snapshot
}
