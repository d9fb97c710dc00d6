package keyspace

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// EachResident is like Each, but does not read cold values: their Items have no Value, Long or Members. The exception
// is a collection whose members have deadlines, because Exists needs those deadlines. EachResident does not count as
// the one pass of a single-pass snapshot.
func (s *Snapshot) EachResident(db int, fn func(Item) error) (err error) {
	var reused inlinables
	ok := s.db(db).keys.Ascend(func(_ uint64, r dict.Record) bool {
		e := s.space.entryOf(r)
		if _, stubbed := coldRef(r.Data, r.Ref); stubbed && r.Data[0]&hasFields == 0 {
			m := e.meta()
			err = fn(Item{Key: e.key, Type: byte(e.Type()), ExpireAt: m.expireAt, Version: m.version})
		} else {
			err = fn(e.item(&reused))
		}
		return err == nil
	})
	if !ok {
		return ErrAbandoned
	}
	return err
}
