package keyspace

import "testing"

// The undo log does not grow with the number of creations.
func TestCreationsAreLoggedOnce(t *testing.T) {
	s, key := newSpace(), []byte("k")
	tx := s.Txn(0, 1, 0)
	tx.SetString(key, key, 0)
	tx.Delete(key)
	before, bucket := s.Version(0, key, 1), s.position(key)%buckets
	s.Begin()
	if n := testing.AllocsPerRun(1000, func() { tx.data().recordCreation(bucket, s.nextVersion()) }); n != 0 {
		t.Errorf("each creation allocates %v times", n)
	}
	s.Undo()
	if after := s.Version(0, key, 1); after != before {
		t.Errorf("the absent key has version %d after Undo, want %d", after, before)
	}
}
