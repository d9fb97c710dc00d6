package keyspace

import "github.com/raftkv/raftkv/fsm/internal/base/cold"

// SpillableBytes estimates by how much the data in memory would shrink if every value that can go cold did. It samples
// the keys, and only reads s.
func (s *Space) SpillableBytes() (total int64) {
	const samples = 2048
	keys := 0
	for _, d := range s.dbs {
		keys += d.keys.Len()
	}
	for _, d := range s.dbs {
		n := min(samples*d.keys.Len()/max(keys, 1), d.keys.Len())
		var freed int64
		for i := range n {
			_, r, _ := d.keys.At((2*i + 1) * d.keys.Len() / (2 * n))
			switch _, stubbed := coldRef(r.Data, r.Ref); {
			case stubbed:
			case spillsInPages(r.Ref) && r.Ref.Size > cold.MaxSize: // too large to stand for other keys
				total += int64(max(r.Ref.Size-coldSizeOf(r.Ref)-maxWholePaged, 0))
			case spillsInPages(r.Ref):
				freed += int64(max(r.Ref.Size-coldSizeOf(r.Ref)-cold.PageSize, 0))
			case d.canSpill(r):
				freed += s.bytesOf(recordUsage(len(r.Key), r.Data, r.Ref)) - recordSize(len(r.Key), headSize(r.Data)+inlineStubSize)
			}
		}
		total += int64(float64(freed) * float64(d.keys.Len()) / float64(max(n, 1)))
	}
	return total
}
