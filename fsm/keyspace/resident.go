package keyspace

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// EachResident is like Each, but does not read cold values: such an Item has no Value, Long or Members. It does read
// those whose members have deadlines, which Exists needs. It is not a single pass.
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
