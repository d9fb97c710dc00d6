package replycache

import "testing"

func keep(m *Store, id, seq uint64, text []byte) {
	m.Put(id, seq, Reply{Checksum: seq, Text: text})
	m.Trim(id)
}

func forgot(m *Store, id, seq uint64) bool {
	s, _ := m.Session(id, nil, 0)
	return s.Dropped(seq)
}

// The window retains the highest sequence numbers, and reports the others as dropped.
func TestWindow(t *testing.T) {
	m := new(Store)
	m.Open(7, nil, 10, 0)
	for seq := range uint64(Window) {
		keep(m, 7, seq+3, []byte("r"))
	}
	if forgot(m, 7, 1) {
		t.Fatal("a number is refused before any was dropped")
	}
	keep(m, 7, 2, []byte("r"))
	if r, ok := m.Reply(7, 3); !forgot(m, 7, 2) || forgot(m, 7, 3) || !ok || r.Checksum != 3 {
		t.Error("another reply than the lowest was dropped")
	}
	steps := 0
	for _, some := m.Due(); some; _, some = m.Due() {
		m.Expire(10, 1024, false)
		steps++
	}
	if steps != Window/1024+1 || m.bytes != 0 || m.replies.Len()+m.sessions.Len()+m.sizes.Len() != 0 {
		t.Errorf("after %d steps %d bytes are left", steps, m.bytes)
	}
}

// When the Store is over its limit, only the largest sessions lose replies, also after a restore.
func TestLargestSessionIsTrimmed(t *testing.T) {
	m, long := new(Store), make([]byte, MaxReply)
	for id := range uint64(10) {
		m.Open(id, nil, 10, 0)
	}
	keep(m, 0, 1, long)
	fill := func(m *Store, from, to uint64) {
		for seq := from; seq < to; seq++ {
			for id := range uint64(9) {
				keep(m, 1+id, seq, long)
			}
		}
	}
	fill(m, 1, 58)
	restored := new(Store)
	m.Freeze().Parts(func(part []byte) bool { return restored.Load(part) == nil })
	fill(m, 58, 60)
	fill(restored, 58, 60)
	if m.bytes > MaxBytes || forgot(m, 0, 1) || !forgot(m, 5, 1) {
		t.Errorf("%d bytes, or the wrong session was trimmed", m.bytes)
	}
	for id := range uint64(10) {
		a, _ := m.session(id)
		if b, _ := restored.session(id); a.floor != b.floor || a.bytes != b.bytes {
			t.Errorf("%+v was restored as %+v", a, b)
		}
	}
}

// One owner cannot take all sessions, also after a restore.
func TestOwnerShare(t *testing.T) {
	next := uint64(0)
	take := func(m *Store, owner string) (n int) {
		for ; ; n++ {
			next++
			if _, ok := m.Open(next, []byte(owner), 10, 0); !ok {
				return n
			}
		}
	}
	m, restored := new(Store), new(Store)
	if n := take(m, "ann"); n != 90_000 {
		t.Errorf("the first owner got %d", n)
	}
	m.Freeze().Parts(func(part []byte) bool { return restored.Load(part) == nil })
	if ann, bob := take(restored, "ann"), take(restored, "bob"); ann != 0 || bob != 9_000 {
		t.Errorf("then the first got %d, the second %d", ann, bob)
	}
	if m.Expire(10, MaxSessions, false); m.owners.Len() != 0 {
		t.Error("an owner without sessions is still counted")
	}
}

func TestFrozenIsImmutable(t *testing.T) {
	m := new(Store)
	m.Open(1, nil, 10, 0)
	keep(m, 1, 1, []byte("r"))
	f := m.Freeze()
	form := func() (all string) {
		f.Parts(func(part []byte) bool { all += string(part); return true })
		return all
	}
	before := form()
	m.Renew(1, 5)
	keep(m, 1, 2, []byte("s"))
	m.Expire(100, 100, false)
	if form() != before {
		t.Error("the snapshot changed with the Store")
	}
}
