package dict

// Workspace is the state shared by all collection tables in a keyspace: the hasher that assigns
// member positions, and the writer's cursor, which is too large to keep per table. It supports one
// writer at a time.
type Workspace struct {
	Hasher Hasher
	Cursor Cursor
	// Scratch is a reusable buffer for encoding a record.
	Scratch []byte
	spare   *Table // see Recycle

	// The probes passed to Expect, which the caller owns.
	member *Probe
	others []Probe
}

// Expect supplies prefetched probes for the member that will be used next: one into its hash-ordered
// table, and any into other tables. The member is matched with the first probe's Key by slice
// identity, not by content; nil clears it. Only the writer may call Expect.
func (k *Workspace) Expect(member *Probe, others []Probe) {
	k.member, k.others = member, others
}

// Forget drops all references to tables. Only the writer may call it.
func (k *Workspace) Forget() {
	k.Cursor.Forget()
	k.spare, k.member, k.others = nil, nil, nil
}

// Seek moves the writer's cursor to member in a hash-ordered table and reports whether it exists.
func (k *Workspace) Seek(t *Table, member []byte) bool {
	if p := k.member; p != nil && len(member) == len(p.Key) && len(member) > 0 && &member[0] == &p.Key[0] {
		return k.Cursor.Seek(t, p.Pos, member, p)
	}
	return k.Cursor.Seek(t, k.Position(member), member, nil)
}

// SeekAt moves the writer's cursor to (pos, key) and reports whether the record exists.
func (k *Workspace) SeekAt(t *Table, pos uint64, key []byte) bool {
	for i := range k.others {
		if p := &k.others[i]; p.Pos == pos {
			return k.Cursor.Seek(t, pos, key, p)
		}
	}
	return k.Cursor.Seek(t, pos, key, nil)
}

// memberBits is the width of a member's position. Positions serve as scan cursors, so they must fit
// in a float64 for clients without 64-bit integers.
const memberBits = 53

// Position returns the position of member in a hash-ordered table. Readers call it while the writer
// runs, so it must use nothing but the Hasher.
func (k *Workspace) Position(member []byte) uint64 {
	return k.Hasher.Hash(member) >> (64 - memberBits)
}

// PutAt inserts or replaces the record at (pos, key). It is fastest for a new last record.
func (k *Workspace) PutAt(t *Table, pos uint64, key, data []byte) {
	if !k.Cursor.SeekEnd(t, pos, key) {
		k.Cursor.Seek(t, pos, key, nil)
	}
	k.Cursor.Put(key, nil, data, nil)
}

// DeleteAt removes the record at (pos, key), if there is one.
func (k *Workspace) DeleteAt(t *Table, pos uint64, key []byte) {
	k.Cursor.Seek(t, pos, key, nil)
	k.Cursor.Delete()
}

// RecordCost returns a record's memory overhead: 18 bytes for the slot, the lengths and inner
// nodes, and 10% for free space in pages. It depends only on the given lengths.
func RecordCost(key, data int) int {
	const fixed = 18
	return fixed + (fixed+key+data)/10
}
