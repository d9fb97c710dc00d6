package keyspace_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/fsm/types/hash"
	"github.com/raftkv/raftkv/fsm/types/set"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/overrides"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func newSpace() *keyspace.Space { return keyspace.New(types.Table().Storage(), [16]byte{7}) }

// modelValue is a field in the model.
type modelValue struct {
	text     string
	expireAt keyspace.Deadline
}

// live reports whether the field exists at log time now.
func (v modelValue) live(now, ahead int64) bool {
	if v.expireAt < 0 {
		return -int64(v.expireAt)-ahead > now
	}
	return v.expireAt == 0 || int64(v.expireAt) > now
}

// hashes is a database in the model of TestHashesAgainstModel. A hash's own deadline is
// stored as that of a field named own.
type hashes map[string]map[string]modelValue

var tinyHashes = overrides.Settings{"hash-max-listpack-entries": 4, "hash-max-listpack-value": 20}

const own = "its own"

// live removes expired data from the model.
func (m hashes) live(now, ahead int64) {
	for key, fields := range m {
		self, limited := fields[own]
		maps.DeleteFunc(fields, func(name string, f modelValue) bool { return name != own && !f.live(now, ahead) })
		if len(fields) == 0 || limited && (len(fields) == 1 || !self.live(now, ahead)) {
			delete(m, key)
		}
	}
}

func (m hashes) String() string {
	var lines []string
	for key, fields := range m {
		for name, f := range fields {
			lines = append(lines, fmt.Sprintln(key, name, len(f.text), f.expireAt))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// hashesOf is what a client can see of a database.
func hashesOf(t *testing.T, s *keyspace.Space, db int, now int64) hashes {
	t.Helper()
	m := hashes{}
	v := s.View(db, keyspace.Instant{Logged: now, Now: now})
	v.Each(func(e keyspace.Entry) bool {
		h, err := hash.Find(s.View(db, keyspace.Instant{Logged: now, Now: now}), e.Key())
		if err != nil || !h.Exists() || h.Len() == 0 {
			t.Fatalf("%q: %v, %d fields", e.Key(), err, h.Len())
		}
		fields := map[string]modelValue{}
		h.Each(func(f hash.Field) { fields[string(f.Name)] = modelValue{string(f.Value), keyspace.Deadline(f.Expires)} })
		if len(fields) != h.Len() {
			t.Fatalf("%q: %d fields of %d", e.Key(), len(fields), h.Len())
		}
		if e.ExpireAt() != 0 {
			fields[own] = modelValue{"", e.ExpireAt()}
		}
		m[string(e.Key())] = fields
		return true
	})
	if v.Len() != len(m) {
		t.Fatalf("%d keys are counted, %d are there", v.Len(), len(m))
	}
	if key, ok := v.RandomKey(); ok != (len(m) > 0) || ok && m[string(key)] == nil {
		t.Fatalf("%q is picked, which is not there", key)
	}
	for key := range m {
		if n := s.CountInSlot(db, resp.Slot([]byte(key)), now); n != 1 {
			t.Fatalf("%d keys in the slot of %q", n, key)
		}
	}
	return m
}

// Three Spaces remove expired fields immediately, gradually and never. Under random changes,
// snapshots, moves and copies, all must match the model and agree on versions.
func TestHashesAgainstModel(t *testing.T) {
	spaces := []*keyspace.Space{newSpace(), newSpace(), newSpace()}
	for _, s := range spaces {
		s.Configure(tinyHashes)
	}
	var model [2]hashes
	for i := range model {
		model[i] = hashes{}
	}
	rnd := rand.New(rand.NewPCG(1, 1))
	now := int64(1000)
	steps := tier.Size(5000, 30000)
	key := func() []byte { return fmt.Appendf(nil, "k%d", rnd.IntN(6)) }
	for step := range steps {
		now += int64(rnd.IntN(3))
		for _, m := range model {
			m.live(now, spaces[0].WallOffset())
		}
		db, k, k2, name := rnd.IntN(2), key(), key(), fmt.Appendf(nil, "f%d", rnd.IntN(8))
		value, at, kind := make([]byte, rnd.IntN(30)), keyspace.Deadline(now+int64(rnd.IntN(60))), rnd.IntN(10)
		switch {
		case (kind == 2 || kind == 8) && rnd.IntN(3) == 0:
			at = 0
		case kind == 8 && rnd.IntN(2) == 0:
			at = keyspace.ByWall(int64(at) + spaces[0].WallOffset())
		}
		for _, s := range spaces {
			tx := s.Txn(db, now, 0)
			switch kind {
			case 0, 1, 2, 3:
				h, _ := hash.Edit(tx, k)
				if kind < 2 {
					h.Set(hash.Field{Name: name, Value: value})
				} else if f, ok := h.Get(name); ok && f.Expires != int64(at) {
					h.SetExpiry(name, int64(at))
				}
				h.Done()
			case 4:
				h, _ := hash.Edit(tx, k)
				h.Delete(name)
				h.Done()
			case 5:
				tx.CopyTo(1-db, k, k2)
			case 6:
				if string(k) != string(k2) {
					tx.Rename(k, k2)
				}
			case 7:
				tx.MoveTo(1-db, k, k)
			case 8:
				tx.SetExpiry(k, at)
			}
		}
		m := model[db]
		fields := m[string(k)]
		switch kind {
		case 0, 1:
			if fields == nil {
				fields = map[string]modelValue{}
				m[string(k)] = fields
			}
			fields[string(name)] = modelValue{text: string(value)}
		case 2, 3:
			if f, ok := fields[string(name)]; ok {
				fields[string(name)] = modelValue{f.text, at}
			}
		case 4:
			delete(fields, string(name))
		case 5:
			if fields != nil {
				model[1-db][string(k2)] = maps.Clone(fields)
			}
		case 6:
			if fields != nil && string(k) != string(k2) {
				m[string(k2)] = fields
				delete(m, string(k))
			}
		case 7:
			if fields != nil {
				model[1-db][string(k)] = fields
				delete(m, string(k))
			}
		case 8:
			if fields != nil && at == 0 {
				delete(fields, own)
			} else if fields != nil {
				fields[own] = modelValue{"", at}
			}
		}
		for _, m := range model {
			m.live(now, spaces[0].WallOffset())
		}
		spaces[0].RemoveDue(now, 1000)
		spaces[1].RemoveDue(now, 1)
		if due, ok := spaces[0].NextDue(); ok && due <= now {
			t.Fatalf("step %d: NextDue still reports a deadline", step)
		}
		switch rnd.IntN(100) {
		case 0:
			for _, s := range spaces {
				defer s.Snapshot().Release()
			}
		case 1:
			for i, s := range spaces {
				spaces[i] = reloaded(t, s)
			}
		case 2:
			for _, s := range spaces {
				keyspace.CheckSums(t, s)
			}
		case 3, 4, 5:
			ahead := 5000 + int64(rnd.IntN(100))
			for _, s := range spaces {
				s.SetWallOffset(ahead, now, 1000)
			}
			for _, m := range model {
				m.live(now, ahead)
			}
		}
		if step%5 > 0 {
			continue
		}
		for i, s := range spaces {
			for db := range model {
				if got := hashesOf(t, s, db, now); got.String() != model[db].String() {
					t.Fatalf("step %d, space %d, db %d at %d: got\n%swant\n%s", step, i, db, now, got, model[db])
				}
			}
			if a, b := s.Version(db, k, now), spaces[0].Version(db, k, now); a != b {
				t.Fatalf("step %d, space %d: version %d, %d where all is removed", step, i, a, b)
			}
		}
	}
}

// reloaded returns a Space restored from a snapshot of s.
func reloaded(t *testing.T, s *keyspace.Space) *keyspace.Space {
	t.Helper()
	back := newSpace()
	back.Configure(tinyHashes)
	snap := s.Snapshot()
	defer snap.Release()
	back.SetCounter(snap.Counter())
	back.LoadWallOffset(snap.WallOffset())
	for _, db := range snap.Databases() {
		err := snap.Each(db, func(it keyspace.Item) (err error) {
			if it.Members, err = back.Adopt(it.Members); err == nil {
				err = back.LoadItem(db, it)
			}
			return err
		})
		if err == nil {
			err = snap.EachCreation(db, func(bucket int, v uint64) error { return back.LoadCreation(db, bucket, v) })
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if a, b := s.Bytes(), back.Bytes(); a != b {
		t.Fatalf("%d bytes before, %d after", a, b)
	}
	return back
}

// RemoveDue respects its limit, and the remaining expired data stays invisible.
func TestRemoveDueIsBounded(t *testing.T) {
	s := newSpace()
	tx := s.Txn(0, 1, 0)
	h, _ := hash.Edit(tx, []byte("h"))
	for i := range 1000 {
		h.Set(hash.Field{Name: fmt.Appendf(nil, "f%d", i), Value: []byte("v"), Expires: int64(10 + i%2*1000)})
	}
	h.Done()
	tx.SetString([]byte("s"), []byte("v"), 10)
	if n := s.RemoveDue(9, 100); n != 0 {
		t.Errorf("%d keys removed too early", n)
	}
	for left := 500; left > 0; {
		fields, _, _ := keyspace.Find[*hash.Map](s.View(0, keyspace.Instant{}), []byte("h"))
		stored := fields.Len()
		n := s.RemoveDue(10, 100)
		stored -= fields.Len()
		if stored+n > 100 || stored+n < min(100, left) {
			t.Fatalf("%d keys and %d fields removed at once", n, stored)
		}
		left -= stored
		view, err := hash.Find(s.View(0, keyspace.Instant{Logged: 10, Now: 10}), []byte("h"))
		if err != nil || view.Len() != 500 || s.Stored(0) != 1 {
			t.Fatalf("%d fields, %d keys, %v", view.Len(), s.Stored(0), err)
		}
	}
	keyspace.CheckSums(t, s)
	if due, ok := s.NextDue(); !ok || due != 1010 {
		t.Errorf("next due at %d, %v", due, ok)
	}
	// A hash whose fields have all expired is removed as a whole.
	if n := s.RemoveDue(1010, 1); n != 1 || s.Stats(0, 1010) != (keyspace.Stats{}) || s.Bytes() != 0 {
		t.Errorf("%d keys removed, %+v, %d bytes", n, s.Stats(0, 1010), s.Bytes())
	}
	if _, ok := s.NextDue(); ok {
		t.Error("something is due in an empty database")
	}
}

// These reads depend on whether a field exists that has expired by Now but not by Logged.
func TestFieldsNeedTicks(t *testing.T) {
	s := newSpace()
	h, _ := hash.Edit(s.Txn(0, 1, 0), []byte("h"))
	h.Set(hash.Field{Name: []byte("due"), Expires: 100})
	h.Set(hash.Field{Name: []byte("later"), Expires: 300})
	h.Set(hash.Field{Name: []byte("stays")})
	h.Done()
	h, _ = hash.Edit(s.Txn(0, 1, 0), []byte("ends"))
	h.Set(hash.Field{Name: []byte("due"), Expires: 100})
	h.Done()
	find := func(v *keyspace.View, key string) hash.View {
		h, _ := hash.Find(v, []byte(key))
		return h
	}
	for _, tc := range []struct {
		name        string
		logged, now int64
		read        func(*keyspace.View)
		want        bool
	}{
		{"before", 50, 99, func(v *keyspace.View) { find(v, "h").Get([]byte("due")) }, false},
		{"between", 50, 100, func(v *keyspace.View) { find(v, "h").Get([]byte("due")) }, true},
		{"logged", 100, 200, func(v *keyspace.View) { find(v, "h").Get([]byte("due")) }, false},
		{"another field", 50, 100, func(v *keyspace.View) { find(v, "h").Get([]byte("later")) }, false},
		{"one that stays", 50, 400, func(v *keyspace.View) { find(v, "h").Get([]byte("stays")) }, false},
		{"no such field", 50, 400, func(v *keyspace.View) { find(v, "h").Get([]byte("none")) }, false},
		{"len", 50, 100, func(v *keyspace.View) { find(v, "h").Len() }, true},
		{"len, logged", 100, 200, func(v *keyspace.View) { find(v, "h").Len() }, false},
		{"each", 50, 100, func(v *keyspace.View) { find(v, "h").Each(func(hash.Field) {}) }, true},
		{"scan", 50, 100, func(v *keyspace.View) { find(v, "h").Scan(0, 1, func(hash.Field) {}) }, true},
		{"pick", 50, 100, func(v *keyspace.View) { find(v, "h").Pick() }, true},
		{"watch", 50, 100, func(v *keyspace.View) { v.Watch([]byte("h")) }, true},
		{"exists", 50, 100, func(v *keyspace.View) { v.Exists([]byte("h")) }, false},
		{"exists, at its end", 50, 100, func(v *keyspace.View) { v.Exists([]byte("ends")) }, true},
		{"keys, at its end", 50, 100, func(v *keyspace.View) { v.Len() }, true},
	} {
		v := s.View(0, keyspace.Instant{Logged: tc.logged, Now: tc.now})
		if tc.read(v); v.TickNeeded() != tc.want {
			t.Errorf("%s: TickNeeded = %v", tc.name, v.TickNeeded())
		}
	}
}

// Stats counts keys, not fields.
func TestStatsExcludeFields(t *testing.T) {
	s := newSpace()
	for i := range 100 {
		h, _ := hash.Edit(s.Txn(0, 1, 0), fmt.Appendf(nil, "h%d", i))
		h.Set(hash.Field{Name: []byte("f"), Expires: 1_000_000})
		h.Done()
	}
	if st := s.Stats(0, 0); st != (keyspace.Stats{Keys: 100, TimedHashes: 100}) {
		t.Errorf("%+v", st)
	}
	for i := range 50 {
		s.Txn(0, 1, 0).SetExpiry(fmt.Appendf(nil, "h%d", i), 5000)
	}
	if st := s.Stats(0, 1000); st != (keyspace.Stats{Keys: 100, Expires: 50, AvgTTL: 4000, TimedHashes: 100}) {
		t.Errorf("%+v", st)
	}
}

// A snapshot is unaffected by concurrent changes to small and large hashes. Run with -race.
func TestSnapshotDuringEdits(t *testing.T) {
	s := newSpace()
	s.Configure(overrides.Settings{"hash-max-listpack-entries": 20, "hash-max-listpack-value": 64})
	rnd := rand.New(rand.NewPCG(2, 2))
	edit := func(steps int, now int64) {
		for range steps {
			key := []byte("large")
			if rnd.IntN(4) == 0 {
				key = fmt.Appendf(nil, "small%d", rnd.IntN(20))
			}
			h, _ := hash.Edit(s.Txn(0, now, 0), key)
			name := fmt.Appendf(nil, "f%d", rnd.IntN(3000))
			if string(key) != "large" {
				name = name[:2]
			}
			switch rnd.IntN(4) {
			case 0:
				h.Delete(name)
			case 1:
				h.Set(hash.Field{Name: name, Value: make([]byte, rnd.IntN(40)), Expires: now + 1 + int64(rnd.IntN(50))})
			default:
				h.Set(hash.Field{Name: name, Value: make([]byte, rnd.IntN(40))})
			}
			h.Done()
		}
		s.RemoveDue(now, 100)
	}
	edit(8000, 1000)
	for round := range int64(20) {
		now := 1010 + round*10
		want := hashesOf(t, s, 0, now).String()
		snap := s.Snapshot()
		read := make(chan hashes)
		go func() {
			back := newSpace()
			_ = snap.Each(0, func(it keyspace.Item) (err error) {
				if it.Members, err = back.Adopt(it.Members); err == nil {
					err = back.LoadItem(0, it)
				}
				return err
			})
			read <- hashesOf(t, back, 0, now)
		}()
		edit(1000, now)
		if got := (<-read).String(); got != want {
			t.Fatalf("round %d: another state came out of the snapshot", round)
		}
		if round%3 > 0 {
			snap.Release()
		}
	}
	keyspace.CheckSums(t, s)
}

// Set encodings have Redis's names, and a copy is independent.
func TestSetValue(t *testing.T) {
	tx := newSpace().Txn(0, 1, 1)
	tx.Set([]byte("s"), set.New(tx.Workspace()), 0)
	add := func(key string, members ...string) {
		t.Helper()
		s, ok, err := keyspace.Edit[*set.Set](tx, []byte(key))
		if !ok || err != nil {
			t.Fatal(ok, err)
		}
		for _, m := range members {
			s.Add([]byte(m), set.LimitsAt(&tx.View))
		}
		tx.Changed([]byte(key))
	}
	add("s", "1", "2")
	if e, _ := tx.Get([]byte("s")); e.Value().(*set.Set).Encoding(&tx.View) != "intset" || e.Type() != set.TypeID {
		t.Errorf("%v, %s", e.Type(), e.Value().(*set.Set).Encoding(&tx.View))
	}
	tx.CopyTo(0, []byte("s"), []byte("copy"))
	add("s", "x")
	for i := range 200 {
		add("s", strconv.Itoa(i))
	}
	e, _ := tx.Get([]byte("s"))
	if s := e.Value().(*set.Set); e.Value().(*set.Set).Encoding(&tx.View) != "hashtable" || s.Len() != 201 {
		t.Errorf("%s, %d members", e.Value().(*set.Set).Encoding(&tx.View), s.Len())
	}
	tx.CopyTo(0, []byte("s"), []byte("large"))
	add("s", "y")
	for key, want := range map[string]int{"copy": 2, "large": 201, "s": 202} {
		if e, _ := tx.Get([]byte(key)); e.Value().(*set.Set).Len() != want {
			t.Errorf("%s has %d members, want %d", key, e.Value().(*set.Set).Len(), want)
		}
	}
}
