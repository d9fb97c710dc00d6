package cold

import (
	"bytes"
	"cmp"
	"iter"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// A Table is a dict.Table whose other records are in pages. Hot may be nil.
type Table[S any] struct {
	Hot  *dict.Table
	Cold Index[S]
}

// A Record is a record of a Table that is in a page.
type Record struct {
	Pos       uint64
	Key, Data []byte
}

// Diff is dict.Diff for Tables: a record that has only moved into or out of a page is no difference. read returns the
// records of a run in order. Diff does not read the runs that both tables have, and holds one page of each at a time.
func Diff[S any](old, next Table[S], read func(*Run[S]) []Record) iter.Seq[dict.Difference] {
	if old.Cold == next.Cold {
		return dict.Diff(old.Hot, next.Hot)
	}
	return func(yield func(dict.Difference) bool) {
		was := unshared[S]{runs: old.Cold.without(next.Cold), read: read}
		is := unshared[S]{runs: next.Cold.without(old.Cold), read: read}
		emit := func(d dict.Difference) bool {
			d.Was, d.Is = d.Was || was.take(&d, &d.Old), d.Is || is.take(&d, &d.New)
			return d.Was && d.Is && bytes.Equal(d.Old.Data, d.New.Data) || yield(d)
		}
		emitBelow := func(limit *dict.Difference) bool {
			for {
				r := lower(was.head(), is.head())
				if r == nil || limit != nil && r.compare(limit.Pos, limit.Key) >= 0 {
					return true
				}
				if !emit(dict.Difference{Pos: r.Pos, Key: r.Key}) {
					return false
				}
			}
		}
		for d := range dict.Diff(old.Hot, next.Hot) {
			if !emitBelow(&d) || !emit(d) {
				return
			}
		}
		emitBelow(nil)
	}
}

func (r *Record) compare(pos uint64, key []byte) int {
	return cmp.Or(cmp.Compare(r.Pos, pos), bytes.Compare(r.Key, key))
}

func lower(a, b *Record) *Record {
	if a == nil || b != nil && b.compare(a.Pos, a.Key) < 0 {
		return b
	}
	return a
}

// without returns the runs of x that other lacks.
func (x Index[S]) without(other Index[S]) (runs []*Run[S]) {
	shared := make(map[*Run[S]]bool)
	other.root.each(func(r *Run[S]) { shared[r] = true })
	x.root.each(func(r *Run[S]) {
		if !shared[r] {
			runs = append(runs, r)
		}
	})
	return runs
}

// unshared is a queue of the records in some runs.
type unshared[S any] struct {
	runs    []*Run[S]
	read    func(*Run[S]) []Record
	records []Record
}

func (u *unshared[S]) head() *Record {
	for len(u.records) == 0 {
		if len(u.runs) == 0 {
			return nil
		}
		u.records, u.runs = u.read(u.runs[0]), u.runs[1:]
	}
	return &u.records[0]
}

// take moves the first record to into, if it has the position and key of d.
func (u *unshared[S]) take(d *dict.Difference, into *dict.Record) bool {
	r := u.head()
	if r == nil || r.compare(d.Pos, d.Key) != 0 {
		return false
	}
	*into, u.records = dict.Record{Key: r.Key, Data: r.Data}, u.records[1:]
	return true
}
