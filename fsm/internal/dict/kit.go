package dict

// None is the pointer of a record in a table that needs no pointers.
type None = struct{}

// Kit is what the tables of all collections in a keyspace share: the hash that gives
// members their positions, and the writer's cursor, which is large. Only one goroutine
// may write at a time.
type Kit struct {
	Hasher Hasher
	Cursor Cursor[None]

	// A member that is about to be used, its position, and a warmed probe for it. The
	// probe belongs to somebody else, who may meanwhile use it for another member.
	member []byte
	pos    uint64
	place  *Probe[None]
}

// Expect announces the next member to be used, and a probe for it. It means exactly this
// slice, not any with equal bytes. nil means that the next member is not known. Only the
// writer may call it.
func (k *Kit) Expect(member []byte, at *Probe[None]) {
	if k.member, k.place = member, at; at != nil {
		k.pos = at.Pos
	}
}

func (k *Kit) expects(member []byte) bool {
	return len(member) == len(k.member) && len(member) > 0 && &member[0] == &k.member[0]
}

// Seek moves the writer's cursor to a member in a table that is ordered by hash, and says
// whether the table has it.
func (k *Kit) Seek(t *Table[None], member []byte) bool {
	if k.expects(member) {
		return k.Cursor.Seek(t, k.pos, member, k.place)
	}
	return k.Cursor.Seek(t, k.Position(member), member, nil)
}

// memberBits is how many bits a member's position has. So it fits the number type of
// every client, and can be SSCAN's cursor.
const memberBits = 53

// Position returns a member's position in a table that is ordered by hash.
func (k *Kit) Position(member []byte) uint64 {
	if k.expects(member) {
		return k.pos
	}
	return k.Hasher.Hash(member) >> (64 - memberBits)
}

// RecordCost is how many bytes a record takes in a table besides its key and its data:
// its slot and the lengths (14), its share of the nodes above (4), and a tenth of
// everything because pages are not full. It depends only on the sizes.
func RecordCost(key, data int) int {
	const fixed = 18
	return fixed + (fixed+key+data)/10
}
