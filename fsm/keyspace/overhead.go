package keyspace

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

const (
	// The databases share keySamples by size. Each sampled key stands for many, so a few pages of
	// its value suffice.
	keySamples, minKeySamples = 256, 16
	valueSamples              = 2
	// tableSamples is the number of pages sampled from a database's table or from a dominant value.
	tableSamples = 64
	// A sampled value is dominant if the keys that it stands for would take 1/dominantDivisor of the
	// database. It may be one of a kind, so its size is not extrapolated.
	dominantDivisor = 16
	// Large values that the sample has missed are assumed to have an overhead of 1/missedDivisor.
	missedDivisor = 16
)

// A Footprint describes the real memory of a Space.
type Footprint struct {
	Bytes   int64
	Objects int64 // number of values outside the tables' pages
}

// Footprint estimates the memory that the keys really take, from a sample. Unlike Bytes, it includes
// the deadline indexes and unused capacity. Copies count in full even while they share memory, because
// they share none once they are loaded from a snapshot. The result differs between replicas.
func (s *Space) Footprint() Footprint {
	total := s.usage.full
	f := Footprint{Bytes: total - s.usage.saved}
	for _, d := range s.dbs {
		if d.usage.full == 0 {
			continue
		}
		overhead, objects := d.sampleValues(max(int(keySamples*d.usage.full/total), minKeySamples))
		f.Bytes += int64(d.keys.Overhead(tableSamples)) + int64(overhead)
		f.Bytes -= d.cold.freed.full - d.cold.freed.saved
		f.Objects += int64(objects)
		tables := d.tables()
		for _, index := range tables[1:] {
			f.Bytes += int64(index.Footprint(tableSamples))
		}
		f.Bytes -= LabelCost * int64(d.labels.Len()) // the values' sizes include it
	}
	return f
}

// sampleValues estimates the total Overhead and the number of the Values in a database that is not empty.
func (d *database) sampleValues(samples int) (overhead, objects float64) {
	var common, dominant struct{ size, overhead float64 }
	total, weight := float64(d.usage.full-d.cold.paged.Sum()), max(float64(d.keys.Len())/float64(samples), 1)
	d.keys.Sample(samples, func(r dict.Record) {
		size := weight * float64(recordUsage(len(r.Key), r.Data, r.Ref).full-int64(d.cold.paged.Get(r.Ref)))
		sum, pages := &common, valueSamples
		if size > total/dominantDivisor {
			sum, pages = &dominant, tableSamples
		}
		if sum.size += size; r.Ref != nil {
			const pointer = 8 // both objectCost and the table's overhead include it
			sum.overhead += weight * float64(valueOf(r.Ref).Overhead(pages)-pointer)
			objects += weight
		}
	})
	switch rest := total - common.size; {
	case rest <= 0:
		return common.overhead * total / common.size, objects
	case dominant.size > 0:
		return common.overhead + dominant.overhead*rest/dominant.size, objects
	default:
		return common.overhead + rest/missedDivisor, objects
	}
}

// Overhead implements Value. Only the last chunk has unused capacity.
func (r *rope) Overhead(int) int {
	if len(r.chunks) == 0 {
		return 0
	}
	return dict.Slack(r.chunks[len(r.chunks)-1].data)
}
