package lua

import (
	"math"
	"math/bits"
)

// Table is a Lua table. Its iteration order, and its length when it has holes, must match Lua 5.1,
// so it has the same structure: an array part for the integer keys 1 to n, and a chained scatter
// table (the hash part) for all other keys.
//
// Several scripts may read a table concurrently as long as none modifies it.
type Table struct {
	self object
	// Meta is the metatable, or nil.
	Meta *Table
	// ReadOnly prevents scripts from modifying the table.
	ReadOnly bool
	baseline bool // shared by all runs (see State.SetBaseline)

	free  int32 // no node at or above this index is free
	meter *Meter
	array []Value // zeroed up to its capacity
	nodes []node  // length is 0 or a power of two
}

type node struct {
	key, value Value // a removed key remains, so Next can continue from it
	hash       uint32
	next       int32 // next node in the chain as index+1, or 0
}

// shortList combines a table and its array in one allocation.
type shortList struct {
	table  Table
	values [fewValues]Value
}

const (
	tableSize = 128
	nodeSize  = 40
	valueSize = 16

	// fewNodes and fewValues are the minimum capacities of the hash and array parts. Their lengths
	// follow Lua, which starts with one node and one value.
	fewNodes  = 4
	fewValues = 4

	arrayBits = 26 // the array holds at most 1<<arrayBits values

	// freeHops is the number of chain links that a lookup may follow without a charge. Only crafted
	// collisions produce longer chains.
	freeHops = 8
)

// NewTable returns an empty table with room for arrayLen array elements and hashLen other keys, and
// charges m for it. The sizes affect iteration order, so they must match those that Redis uses.
func NewTable(m *Meter, arrayLen, hashLen int) *Table {
	m.objects++
	size := sizeFor(hashLen)
	if m.Allocate(tableSize+arrayLen*valueSize+size*nodeSize) != nil {
		arrayLen, size = 0, 0
	}
	var t *Table
	if 0 < arrayLen && arrayLen <= fewValues {
		list := new(shortList)
		t, list.table.array = &list.table, list.values[:arrayLen]
	} else {
		t = &Table{array: make([]Value, arrayLen)}
	}
	if size > 0 {
		t.nodes, t.free = make([]node, size), int32(size)
	}
	t.meter = m
	t.self = object{kind: TableKind, hash: m.objects, table: t}
	return t
}

// Constant returns a string that scripts may share concurrently. Its hash is precomputed, so the
// object is never modified.
func Constant(s string) Value {
	hash := hashText(s)
	if o := knownObject(s, hash); o != nil {
		return Value{ref: o}
	}
	return Value{ref: &object{kind: String, shared: true, hash: hash, text: s}}
}

// Get returns the value of key, or nil. It ignores metamethods.
func (t *Table) Get(key Value) Value {
	if key.ref == &numberMark {
		if i := int(key.num) - 1; uint(i) < uint(len(t.array)) && float64(i+1) == key.num {
			return t.array[i]
		}
	} else if len(t.nodes) > 0 && key.ref != nil {
		if n := &t.nodes[int(key.ref.hash)&(len(t.nodes)-1)]; n.key.ref == key.ref {
			return n.value
		}
	}
	if i := t.find(key); i >= 0 {
		return t.nodes[i].value
	}
	return Value{}
}

// GetInt is like Get for an integer key.
func (t *Table) GetInt(i int) Value {
	if uint(i-1) < uint(len(t.array)) {
		return t.array[i-1]
	}
	if i := t.findByIdentity(NumberOf(float64(i))); i >= 0 {
		return t.nodes[i].value
	}
	return Value{}
}

// GetString is like Get for a string key.
func (t *Table) GetString(s string) Value {
	if len(t.nodes) == 0 {
		return Value{}
	}
	if i := t.findText(&object{kind: String, hash: t.hashText(s), text: s}); i >= 0 {
		return t.nodes[i].value
	}
	return Value{}
}

// Set stores value under key, which must not be nil or NaN. A nil value removes the key.
func (t *Table) Set(key, value Value) { *t.slot(key) = value }

// SetInt is like Set for an integer key.
func (t *Table) SetInt(i int, value Value) {
	if uint(i-1) < uint(len(t.array)) {
		t.array[i-1] = value
		return
	}
	*t.slot(NumberOf(float64(i))) = value
}

// SetString is like Set for a string key.
func (t *Table) SetString(s string, value Value) {
	o := object{kind: String, hash: t.hashText(s), text: s}
	if i := t.findText(&o); i >= 0 {
		t.nodes[i].value = value
		return
	}
	key := Value{ref: &object{kind: String, hash: o.hash, text: s}}
	*t.insert(key, o.hash) = value
}

// slot returns the location of key's value, inserting the key if necessary. The pointer is valid
// until the table is next modified. Like Lua, callers insert the key before checking for a
// metamethod, even if the value is nil, because the insertion can affect iteration order.
func (t *Table) slot(key Value) *Value {
	if i, ok := t.index(key); ok {
		return &t.array[i]
	}
	if i := t.find(key); i >= 0 {
		return &t.nodes[i].value
	}
	return t.insert(key, t.hash(key))
}

// setList stores values at consecutive keys starting at first, as a constructor does.
func (t *Table) setList(first int, values []Value) {
	if last := first - 1 + len(values); last > len(t.array) && !t.resize(last, len(t.nodes)) {
		return
	}
	copy(t.array[first-1:], values)
}

// find returns the index of key's node, or -1 if there is none. It also finds the node of a removed
// key.
func (t *Table) find(key Value) int {
	if key.ref != nil && key.ref.kind == String {
		if key.ref.hash == 0 {
			t.hash(key)
		}
		return t.findText(key.ref)
	}
	return t.findByIdentity(key)
}

// findText is like find for a string key whose hash is known.
func (t *Table) findText(key *object) int {
	if len(t.nodes) == 0 {
		return -1
	}
	i := int(key.hash) & (len(t.nodes) - 1)
	for hops := 1; ; hops++ {
		n := &t.nodes[i]
		if o := n.key.ref; o == key || n.hash == key.hash && o != nil && o.kind == String && t.sameText(o, key) {
			return i
		}
		if i = int(n.next) - 1; i < 0 {
			return -1
		}
		if hops > freeHops {
			t.meter.Step(1)
		}
	}
}

// sameText compares two strings whose hashes are equal, charging for long strings.
func (t *Table) sameText(a, b *object) bool {
	if len(a.text) > 256 {
		t.meter.Step(len(a.text) / 64)
	}
	return a.text == b.text
}

// findByIdentity is like find for non-string keys, which compare by identity.
func (t *Table) findByIdentity(key Value) int {
	if len(t.nodes) == 0 || key.ref == nil {
		return -1
	}
	i := t.mainPosition(key, t.hash(key))
	for hops := 1; ; hops++ {
		n := &t.nodes[i]
		if n.key.ref == key.ref && n.key.num == key.num {
			return i
		}
		if i = int(n.next) - 1; i < 0 {
			return -1
		}
		if hops > freeHops {
			t.meter.Step(1)
		}
	}
}

// mainPosition returns the index of the node where the search for key starts.
func (t *Table) mainPosition(key Value, hash uint32) int {
	last := uint32(len(t.nodes) - 1)
	if key.ref.kind == String || key.ref.kind == Boolean {
		return int(hash & last)
	}
	return int(hash % (last | 1))
}

func (t *Table) hash(key Value) uint32 {
	switch key.ref {
	case &numberMark:
		if key.num == 0 { // includes -0
			return 0
		}
		b := math.Float64bits(key.num)
		return uint32(b) + uint32(b>>32)
	case &trueMark:
		return 1
	}
	if key.ref.hash == 0 && !key.ref.shared {
		if key.ref.kind != String {
			return t.meter.objectID(key.ref)
		}
		key.ref.hash = t.hashText(key.ref.text)
	}
	return key.ref.hash
}

func (t *Table) hashText(s string) uint32 {
	if len(s) > 64 {
		t.meter.Step(len(s) / 8)
	}
	return hashText(s)
}

// hashText is Lua's string hash, with Redis's change to include every byte.
func hashText(s string) uint32 {
	h := uint32(len(s))
	for i := len(s) - 1; i >= 0; i-- {
		h ^= h<<5 + h>>2 + uint32(s[i])
	}
	return h
}

// insert adds a node for a new key.
func (t *Table) insert(key Value, hash uint32) *Value {
	if len(t.nodes) == 0 {
		return t.grow(key)
	}
	n := &t.nodes[t.mainPosition(key, hash)]
	if !n.value.IsNil() {
		i := t.takeFree()
		if i < 0 {
			return t.grow(key)
		}
		free := &t.nodes[i]
		if first := &t.nodes[t.mainPosition(n.key, n.hash)]; first != n {
			// The colliding node is not in its main position, so move it to the free node.
			before := first
			for &t.nodes[before.next-1] != n {
				before = &t.nodes[before.next-1]
			}
			before.next = i + 1
			*free = *n
			n.next = 0
			n.value = Value{}
		} else {
			free.next = n.next
			n.next = i + 1
			n = free
		}
	}
	n.key, n.hash = key, hash
	return &n.value
}

// takeFree returns the index of a never-used node, or -1.
func (t *Table) takeFree() int32 {
	for t.free > 0 {
		t.free--
		if t.nodes[t.free].key.IsNil() {
			return t.free
		}
	}
	return -1
}

// grow rehashes the table and inserts key.
func (t *Table) grow(key Value) *Value {
	if n := len(t.array); len(t.nodes) == 0 && n&(n-1) == 0 && key.ref == &numberMark && key.num == float64(n+1) && isFull(t.array) {
		// Fast path for appending to a list; the general case below gives the same size.
		if !t.resize(max(1, 2*n), 0) {
			return new(Value)
		}
		return &t.array[n]
	}
	var counts [arrayBits + 1]int // counts[i] is the number of integer keys in (1<<(i-1), 1<<i]
	inArray := t.countArray(&counts)
	inNodes, integers := 0, inArray
	for i := range t.nodes {
		if n := &t.nodes[i]; !n.value.IsNil() {
			inNodes++
			integers += countIntegerKey(n.key, &counts)
		}
	}
	integers += countIntegerKey(key, &counts)
	size, fits := arraySize(&counts, integers)
	if !t.resize(size, inArray+inNodes+1-fits) {
		return new(Value) // the script will abort at its next step
	}
	return t.slot(key)
}

func isFull(array []Value) bool {
	for i := range array {
		if array[i].ref == nil {
			return false
		}
	}
	return true
}

func (t *Table) countArray(counts *[arrayBits + 1]int) (total int) {
	for i, start := 0, 0; start < len(t.array); i++ {
		end := min(1<<i, len(t.array))
		for _, v := range t.array[start:end] {
			if !v.IsNil() {
				counts[i]++
			}
		}
		total += counts[i]
		start = end
	}
	return total
}

// countIntegerKey adds key to counts and returns 1 if key is a valid array index. Otherwise it
// returns 0.
func countIntegerKey(key Value, counts *[arrayBits + 1]int) int {
	if key.ref != &numberMark || !(key.num >= 1 && key.num <= 1<<arrayBits) {
		return 0
	}
	i := int(key.num)
	if float64(i) != key.num {
		return 0
	}
	counts[ceilLog2(i)]++
	return 1
}

// arraySize returns the largest power of two for which the array would be more than half full, and
// the number of integer keys that fit in it.
func arraySize(counts *[arrayBits + 1]int, integers int) (size, fits int) {
	sum := 0
	for i := 0; i <= arrayBits && 1<<i/2 < integers && sum < integers; i++ {
		sum += counts[i]
		if counts[i] > 0 && sum > 1<<i/2 {
			size, fits = 1<<i, sum
		}
	}
	return size, fits
}

// ceilLog2 returns the smallest i with 1<<i >= n.
func ceilLog2(n int) int { return bits.Len(uint(max(n, 1) - 1)) }

// resize resizes the array part to arrayLen and the hash part to hold hashLen keys. If a limit is
// exceeded, it returns false and leaves t unchanged.
func (t *Table) resize(arrayLen, hashLen int) bool {
	size, bytes := sizeFor(hashLen), 0
	inPlace := size <= cap(t.nodes) && cap(t.nodes) <= fewNodes
	if !inPlace {
		bytes = max(size, fewNodes) * nodeSize
	}
	if arrayLen > cap(t.array) {
		bytes += max(arrayLen, fewValues) * valueSize
	}
	if t.meter.Allocate(bytes) != nil || t.meter.Step((len(t.array)+arrayLen)/8+4*len(t.nodes)) != nil {
		return false
	}
	nodes, evicted := t.nodes, []Value(nil)
	var few [fewNodes]node
	if inPlace {
		nodes = few[:copy(few[:], nodes)]
		clear(t.nodes)
		t.nodes = t.nodes[:size]
	} else {
		t.nodes = make([]node, size, max(size, fewNodes))
	}
	t.free = int32(size)
	switch {
	case arrayLen > cap(t.array):
		grown := make([]Value, arrayLen, max(arrayLen, fewValues))
		copy(grown, t.array)
		t.array = grown
	case arrayLen >= len(t.array):
		t.array = t.array[:arrayLen]
	default:
		t.array, evicted = t.array[:arrayLen], t.array[arrayLen:]
	}
	for i, v := range evicted {
		if !v.IsNil() {
			key := NumberOf(float64(arrayLen + i + 1))
			*t.insert(key, t.hash(key)) = v
		}
	}
	clear(evicted)
	for i := len(nodes) - 1; i >= 0; i-- {
		if n := &nodes[i]; !n.value.IsNil() {
			t.move(n)
		}
	}
	return true
}

// move reinserts a node from before a resize.
func (t *Table) move(n *node) {
	if i, ok := t.index(n.key); ok {
		t.array[i] = n.value
		return
	}
	*t.insert(n.key, n.hash) = n.value
}

// index returns key's index in the array part, if it belongs there.
func (t *Table) index(key Value) (i int, ok bool) {
	i = int(key.num) - 1
	return i, key.ref == &numberMark && uint(i) < uint(len(t.array)) && float64(i+1) == key.num
}

// sizeFor returns the node count for the given number of keys.
func sizeFor(keys int) int {
	if keys == 0 {
		return 0
	}
	return 1 << ceilLog2(keys)
}

// size returns the table's own memory, excluding referenced objects.
func (t *Table) size() int {
	return tableSize + cap(t.array)*valueSize + cap(t.nodes)*nodeSize
}

// Len implements the length operator. For a table with holes, it returns the same result as Lua
// 5.1.
func (t *Table) Len() int {
	n := len(t.array)
	if n > 0 && t.array[n-1].IsNil() {
		return t.border(0, n)
	}
	if len(t.nodes) == 0 {
		return n
	}
	present, absent := n, n+1
	for !t.GetInt(absent).IsNil() {
		present = absent
		if absent *= 2; absent > math.MaxInt32 {
			return t.firstBorder()
		}
	}
	return t.border(present, absent)
}

// border binary-searches between a present key (or 0) and an absent key for a border: an index n
// such that t[n] is present and t[n+1] is nil.
func (t *Table) border(present, absent int) int {
	for absent-present > 1 {
		if m := (present + absent) / 2; t.GetInt(m).IsNil() {
			absent = m
		} else {
			present = m
		}
	}
	return present
}

// firstBorder finds the first border by linear search. It is the fallback for tables crafted to
// overflow the search in Len.
func (t *Table) firstBorder() int {
	n := 0
	for !t.GetInt(n + 1).IsNil() {
		n++
	}
	t.meter.Step(n)
	return n
}

// Next returns the entry that follows the key prev. A nil prev starts the iteration, and a nil
// result ends it. ok is false if prev is not in the table.
func (t *Table) Next(prev Value) (key, value Value, ok bool) {
	i := 0
	if !prev.IsNil() {
		if i = t.position(prev); i < 0 {
			return Value{}, Value{}, false
		}
	}
	key, value, _ = t.Walk(i)
	return key, value, true
}

// position returns the Walk position that follows key, or -1 if key is absent.
func (t *Table) position(key Value) int {
	if i, ok := t.index(key); ok {
		return i + 1
	}
	if i := t.find(key); i >= 0 {
		return len(t.array) + i + 1
	}
	return -1
}

// Walk returns the first entry at or after position, and the position for the next call. Iteration
// starts at 0 and ends with a nil key. As with Next, existing keys may be updated or removed
// between calls.
func (t *Table) Walk(position int) (key, value Value, next int) {
	start := position
	for ; position < len(t.array); position++ {
		if v := t.array[position]; !v.IsNil() {
			t.chargeWalk(position - start)
			return NumberOf(float64(position + 1)), v, position + 1
		}
	}
	for ; position < len(t.array)+len(t.nodes); position++ {
		if n := &t.nodes[position-len(t.array)]; !n.value.IsNil() {
			t.chargeWalk(position - start)
			return n.key, n.value, position + 1
		}
	}
	t.chargeWalk(position - start)
	return Value{}, Value{}, position
}

// chargeWalk charges for skipping a long run of empty slots.
func (t *Table) chargeWalk(empty int) {
	if empty > 16 {
		t.meter.Step(empty / 8)
	}
}
