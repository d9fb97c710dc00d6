package hash

import (
	"cmp"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/tests/support/tier"
)

type pair struct {
	name, value string
	expires     int64
}

func (p pair) alive(now int64) bool { return p.expires == 0 || p.expires > now }

func (p pair) field() Field {
	return Field{Name: []byte(p.name), Value: []byte(p.value), Expires: p.expires}
}

func pairOf(f Field) pair { return pair{string(f.Name), string(f.Value), f.Expires} }

// model is the reference hash: pairs in insertion order, with expired fields dropped immediately.
type model []pair

func (m model) find(name string) int {
	return slices.IndexFunc(m, func(p pair) bool { return p.name == name })
}

func (m *model) set(p pair) (created bool) {
	if i := m.find(p.name); i >= 0 {
		(*m)[i] = p
		return false
	}
	*m = append(*m, p)
	return true
}

func (m *model) delete(name string) bool {
	i := m.find(name)
	if i >= 0 {
		*m = slices.Delete(*m, i, i+1)
	}
	return i >= 0
}

func (m *model) expire(now int64) {
	*m = slices.DeleteFunc(slices.Clone(*m), func(p pair) bool { return !p.alive(now) })
}

func pairs(m *Map, now int64) (list model) {
	m.Each(now, func(f Field) bool {
		list = append(list, pairOf(f))
		return true
	})
	return list
}

func sorted(m model) model {
	m = slices.Clone(m)
	slices.SortFunc(m, func(a, b pair) int { return strings.Compare(a.name, b.name) })
	return m
}

// equal compares every observable property of m at time now with the model.
func equal(t *testing.T, m *Map, want model, now int64) {
	t.Helper()
	got := pairs(m, now)
	if m.Small() && !slices.Equal(got, want) || !slices.Equal(sorted(got), sorted(want)) || m.Count(now) != len(want) {
		t.Fatalf("it holds %v, %d fields; want %v", got, m.Count(now), want)
	}
	p := m.Pick(now)
	var picked model
	for i := range p.Len() {
		picked = append(picked, pairOf(p.At(i)))
	}
	if !slices.Equal(sorted(picked), sorted(want)) {
		t.Fatalf("Pick has %v, want %v", picked, want)
	}
	for _, p := range want {
		if f, ok := m.Get([]byte(p.name), now); !ok || pairOf(f) != p {
			t.Fatalf("Get(%q) = %v, %v, want %v", p.name, f, ok, p)
		}
	}
	var walked model
	for cursor, first := uint64(0), true; first || cursor != 0; first = false {
		cursor = m.Scan(cursor, 7, now, func(f Field) { walked = append(walked, pairOf(f)) })
	}
	if !slices.Equal(sorted(walked), sorted(got)) {
		t.Fatalf("Scan shows %v, want %v", walked, got)
	}
	checkInvariants(t, m)
}

// checkInvariants verifies the cached sizes and times against the stored fields.
func checkInvariants(t *testing.T, m *Map) {
	t.Helper()
	size, n, fading := 0, 0, 0
	var first, last int64
	persistent := false
	m.all(func(f Field) bool {
		n++
		if f.Expires == 0 {
			persistent = true
			size += cost(len(f.Name), len(f.Value))
			return true
		}
		fading++
		if size += expiringCost(len(f.Name), len(f.Value)); first == 0 {
			first = f.Expires
		}
		first, last = min(first, f.Expires), max(last, f.Expires)
		return true
	})
	if persistent {
		last = 0
	}
	if n != m.Len() {
		t.Fatalf("%d fields are counted, %d stored", m.Len(), n)
	}
	if !m.Small() && m.bytes != size {
		t.Fatalf("%d bytes are counted, it has %d", m.bytes, size)
	}
	if a, b := m.Times(); a != first || b != last {
		t.Fatalf("Times = %d, %d, want %d, %d", a, b, first, last)
	}
	if !m.Small() && (m.due != nil) != (fading > 0) {
		t.Fatalf("%d fields expire, and the index is %v", fading, m.due)
	}
	if first > 0 && (!m.Due(first-1, first) || m.Due(0, first-1)) {
		t.Fatalf("Due does not find the first time, %d", first)
	}
}

// reload round-trips m through its snapshot encoding.
func reload(t *testing.T, m *Map, ws *dict.Workspace) *Map {
	t.Helper()
	l := NewLoader(ws)
	if err := m.Parts(l.Add); err != nil {
		t.Fatal(err)
	}
	back, err := l.Done()
	if err != nil {
		t.Fatal(err)
	}
	return back
}

// TestAgainstModel applies random changes while fields expire. Clones must not change, snapshots
// must round-trip even to a different hash key, and the timing of removal must be unobservable.
func TestAgainstModel(t *testing.T) {
	r := rand.New(rand.NewSource(1))
	ws := &dict.Workspace{Hasher: dict.NewHasher([16]byte{1})}
	other := &dict.Workspace{Hasher: dict.NewHasher([16]byte{2})}
	limits := &Limits{Entries: 20, Value: 30}
	for round := range tier.Size(30, 120) {
		m, lazy := New(ws), New(ws) // lazy never removes expired fields
		var want model
		type shot struct {
			m    *Map
			want model
			now  int64
		}
		var shots []shot
		fields, now := 1+r.Intn(60), int64(1000)
		for range 300 {
			now += int64(r.Intn(3))
			want.expire(now)
			name := []byte(fmt.Sprint("f", r.Intn(fields)))
			expires := int64(0)
			if round%2 == 0 && r.Intn(3) > 0 {
				expires = now + 1 + int64(r.Intn(80))
			}
			switch r.Intn(6) {
			case 0, 1:
				w := want.delete(string(name))
				if got, also := m.Delete(name, now), lazy.Delete(name, now); got != w || also != w {
					t.Fatalf("Delete(%q) = %v, %v, want %v", name, got, also, w)
				}
			case 2:
				grow := m.Size() + m.ExpiryGrowth()
				m.SetExpiry(name, expires, now)
				lazy.SetExpiry(name, expires, now)
				if i := want.find(string(name)); i >= 0 {
					want[i].expires = expires
				}
				if m.Size() > grow+96+8+len(name) {
					t.Fatalf("size is %d bytes, predicted %d", m.Size(), grow)
				}
			default:
				limit := m.Size() + m.ConversionGrowth() + m.ExpiryGrowth()
				value := strings.Repeat("v", []int{0, 1, 29, 30, 31, 500}[min(r.Intn(40), 5)*r.Intn(2)])
				p := pair{string(name), value, expires}
				w := want.set(p)
				if got, also := m.Set(p.field(), now, limits), lazy.Set(p.field(), now, limits); got != w || also != w {
					t.Fatalf("Set(%v) = %v, %v, want %v", p, got, also, w)
				}
				if added := 2 * (96 + len(name) + len(value)); m.Size() > limit+added {
					t.Fatalf("size is %d bytes, predicted %d and %d", m.Size(), limit, added)
				}
			}
			before := m.Expired(now)
			if m.RemoveDue(now, 1+r.Intn(3), nil); m.Expired(now) != before {
				t.Fatalf("Expired is %d before a removal and %d after it", before, m.Expired(now))
			}
			switch r.Intn(60) {
			case 0:
				shots = append(shots, shot{m, slices.Clone(want), now})
				m = m.clone()
			case 1:
				if m.Len() > 0 {
					small, timed := m.Small(), m.Timed()
					equal(t, reload(t, m, other), pairs(m, now), now)
					if m = reload(t, m, ws); m.Small() != small || m.Timed() != timed || m.Expired(now) != before {
						t.Fatal("the encoding changed in a snapshot round trip")
					}
				}
			case 2:
				if m.Small() != lazy.Small() || !slices.Equal(sorted(pairs(m, now)), sorted(pairs(lazy, now))) {
					t.Fatalf("removal is observable: %v and %v, %v and %v", m.Small(), lazy.Small(), pairs(m, now), pairs(lazy, now))
				}
				equal(t, m, want, now)
				equal(t, lazy, want, now)
			}
		}
		equal(t, m, want, now)
		for _, s := range shots {
			equal(t, s.m, s.want, s.now)
		}
	}
}

// A hash becomes large at the limits and then stays large.
func TestLimits(t *testing.T) {
	ws := &dict.Workspace{}
	limits := &Limits{Entries: 2, Value: 3}
	set := func(m *Map, pairs ...string) *Map {
		for i := 0; i < len(pairs); i += 2 {
			m.Set(Field{Name: []byte(pairs[i]), Value: []byte(pairs[i+1])}, 0, limits)
		}
		return m
	}
	for _, tt := range []struct {
		m     *Map
		small bool
	}{
		{set(New(ws), "a", "123", "123", "b"), true},
		{set(New(ws), "a", "1", "b", "1", "a", "2"), true},
		{set(New(ws), "a", "1", "b", "1", "c", "1"), false},
		{set(New(ws), "a", "1234"), false},
		{set(New(ws), "1234", "a"), false},
	} {
		if tt.m.Small() != tt.small {
			t.Errorf("%v is small: %v", pairs(tt.m, 0), tt.m.Small())
		}
	}
	m := set(New(ws), "a", "1234")
	if m.Delete([]byte("a"), 0); m.Small() || m.Len() != 0 {
		t.Error("it reverted to the small encoding")
	}
}

// A scan returns every field that exists throughout, despite inserts, deletes and expiry changes
// that move fields between tables.
func TestScanReturnsStableFields(t *testing.T) {
	r := rand.New(rand.NewSource(3))
	limits := &Limits{}
	for range 50 {
		m := New(&dict.Workspace{})
		for i := range 300 {
			m.Set(pair{fmt.Sprint("stays", i), "v", int64(r.Intn(2) * 1000)}.field(), 1, limits)
		}
		seen := map[string]bool{}
		for cursor, first := uint64(0), true; first || cursor != 0; first = false {
			cursor = m.Scan(cursor, 1+r.Intn(20), 1, func(f Field) { seen[string(f.Name)] = true })
			for range 30 {
				m.SetExpiry([]byte(fmt.Sprint("stays", r.Intn(300))), int64(r.Intn(2)*1000), 1)
				m.Set(pair{fmt.Sprint("new", r.Intn(300)), "v", int64(r.Intn(2) * 1000)}.field(), 1, limits)
				m.Delete([]byte(fmt.Sprint("new", r.Intn(300))), 1)
			}
		}
		for i := range 300 {
			if !seen[fmt.Sprint("stays", i)] {
				t.Fatalf("field %d was not seen", i)
			}
		}
	}
}

// A large hash is scanned in pages of about the requested size.
func TestScanPages(t *testing.T) {
	m := New(&dict.Workspace{})
	for i := range 10_000 {
		m.Set(pair{fmt.Sprint(i), "v", int64(i % 2 * 1000)}.field(), 1, &Limits{})
	}
	pages, limit := 0, 0
	for cursor, first := uint64(0), true; first || cursor != 0; first = false {
		n := 0
		cursor = m.Scan(cursor, 100, 1, func(Field) { n++ })
		pages, limit = pages+1, max(limit, n)
	}
	if pages < 50 || pages > 110 || limit > 210 {
		t.Errorf("%d pages, the largest of %d fields", pages, limit)
	}
}

// FuzzLoader loads arbitrary bytes. The result must be an error or a valid hash.
func FuzzLoader(f *testing.F) {
	f.Add([]byte{1}, []byte{1, 'a', 1, 'b'}, []byte{})
	f.Add([]byte{2}, []byte{1, 'a', 1, 'b'}, []byte{1, 'c', 0})
	f.Add([]byte{2}, []byte{1, 'a', 1, 'b'}, []byte{1, 'a', 0})
	f.Add([]byte{2, 9, 0, 0, 0, 0, 0, 0, 0}, []byte{1, 'a', 1, 'b', 8, 1, 2, 3, 0, 0, 0, 0, 0}, []byte{1, 'a', 0})
	f.Add([]byte{2}, []byte{1, 'a', 1, 'b', 8, 1, 2, 3, 0, 0, 0, 0, 0}, []byte{1, 'b', 0, 8, 1, 2, 3, 0, 0, 0, 0, 0})
	f.Add([]byte{3}, []byte{1, 'a', 1, 'b', 8, 1, 2, 3, 0, 0, 0, 0, 0, 1, 'c', 0, 0}, []byte{})
	f.Fuzz(func(t *testing.T, a, b, c []byte) {
		ws := &dict.Workspace{}
		l, v := NewLoader(ws), NewValidator(ws.Hasher)
		var rejected, invalid error
		for _, part := range [][]byte{a, b, c} {
			if len(part) > 0 {
				rejected, invalid = cmp.Or(rejected, l.Add(part)), cmp.Or(invalid, v.Add(part))
			}
			if invalid != nil {
				break
			}
		}
		m, err := l.Done()
		if err, invalid = cmp.Or(rejected, err), cmp.Or(invalid, v.Done()); (err == nil) != (invalid == nil) {
			t.Fatalf("the Loader returns %v, the Validator %v", err, invalid)
		}
		if err != nil {
			return
		}
		seen := model{}
		for _, p := range pairs(m, 0) {
			if !seen.set(p) {
				t.Fatalf("duplicate %q", p.name)
			}
		}
		equal(t, m, seen, 0)
		again := reload(t, m, ws)
		if !slices.Equal(pairs(again, 0), pairs(m, 0)) || again.Timed() != m.Timed() || again.Expired(0) != m.Expired(0) {
			t.Fatal("the hash changed in a snapshot round trip")
		}
		m.RemoveDue(1<<62, 2, nil)
		checkInvariants(t, m)
	})
}
