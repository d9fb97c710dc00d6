package document

// PathElement selects a child of a container: the member Name if Index is negative, or else an element.
type PathElement struct {
	Name  []byte
	Index int
}

// PathToMember returns the PathElement that selects a member.
func PathToMember(name []byte) PathElement { return PathElement{name, -1} }

// Child returns the child that s selects. ok is false if there is none.
func (v Value) Child(s PathElement) (child Value, ok bool) {
	if s.Index < 0 {
		return v.Member(s.Name)
	}
	return v.Index(s.Index)
}

// Update returns v with the descendant at the given location replaced by the result of edit. changed is false if
// there is no such descendant, or if edit returns false. The caller must keep the result within MaxDepth.
func (v Value) Update(at []PathElement, b *WorkMeter, edit func(Value) (Value, bool)) (result Value, changed bool) {
	if len(at) == 0 {
		if result, changed = edit(v); !changed {
			return v, false
		}
		return result, true
	}
	s := at[0]
	if !b.Spend(v.EditSteps() + len(s.Name)/16) {
		return v, false
	}
	rank, e, ok := s.Index, entry{}, false
	if s.Index >= 0 {
		e.value, ok = v.Index(s.Index)
	} else if v.Kind() == Object {
		rank, e, ok = v.find(s.Name)
	}
	if ok {
		e.value, ok = e.value.Update(at[1:], b, edit)
	}
	if !ok {
		return v, false
	}
	return v.replace(rank, e), true
}

// With returns an Object in which name has the given value. A new member comes last.
func (v Value) With(name []byte, value Value) Value {
	rank, e, exists := v.find(name)
	if e.value = value; exists {
		return v.replace(rank, e)
	}
	e.name = NewString(name)
	if v.tree != nil {
		if v.Len() > 0 {
			e.ordinal = v.tree.root.last + 1
		}
		return v.tree.splice(rank, rank, e)
	}
	if result, fits := v.splicePacked(rank, rank, e); fits {
		return result
	}
	return v.toTree().With(name, value)
}

// Without returns an Object without the named member. As in Redis, the last member takes its place.
func (v Value) Without(name []byte) Value {
	rank, e, exists := v.find(name)
	switch {
	case !exists:
		return v
	case v.tree != nil:
		if lastRank, last := v.tree.lastMember(); lastRank != rank {
			last.ordinal = e.ordinal
			v = v.replace(lastRank, last)
		}
		return v.splice(rank, rank+1)
	}
	n, r := v.Len(), v.body()
	if v = v.splice(n-1, n); rank == n-1 {
		return v
	}
	r.skipEntries(packedMembers, n-1)
	v, _ = v.splicePacked(rank, rank+1, r.takeEntry(packedMembers)) // fits, because it is smaller than before
	return v
}

// Splice returns an Array in which values replace the elements in [from, to).
func (v Value) Splice(from, to int, values ...Value) Value {
	add := make([]entry, len(values))
	for i := range values {
		add[i].value = values[i]
	}
	return v.splice(from, to, add...)
}

// replace overwrites the entry with the given rank, and keeps its name.
func (v Value) replace(rank int, e entry) Value {
	if v.tree != nil || v.Kind() == Array {
		return v.splice(rank, rank+1, e)
	}
	if result, fits := v.splicePacked(rank, rank+1, e); fits {
		return result
	}
	return v.toTree().With(textOf(e.name.data), e.value)
}

// splice must not add members to a packed Object, whose ranks change if it becomes a tree.
func (v Value) splice(from, to int, add ...entry) Value {
	if v.tree == nil {
		if result, fits := v.splicePacked(from, to, add...); fits {
			return result
		}
		v = v.toTree()
	}
	return v.tree.splice(from, to, add...)
}

func (v Value) splicePacked(from, to int, add ...entry) (result Value, fits bool) {
	l := elements
	if v.Kind() == Object {
		l = packedMembers
	}
	head, tail := v.body().around(l, from, to)
	size := len(head.data) + len(tail.data)
	for _, e := range add {
		if size += len(e.name.data) + len(e.value.data); e.value.tree != nil || headerSize+size > maxPacked {
			return v, false
		}
	}
	data := appendHeader(make([]byte, 0, headerSize+size), v.data[0], size, v.Len()-(to-from)+len(add))
	data = append(data, head.data...)
	for _, e := range add {
		data = append(append(data, e.name.data...), e.value.data...)
	}
	return Value{data: append(data, tail.data...)}, true
}

// toTree converts a packed container.
func (v Value) toTree() Value {
	if v.Kind() == Array {
		return arrayTree(v.body())
	}
	return objectTree(v.body(), sortMembers(v.body(), v.Len()))
}

// Merge returns the result of applying a JSON merge patch (RFC 7396) to v. It is incomplete if b runs out.
func (v Value) Merge(patch Value, b *WorkMeter) Value {
	if patch.Kind() != Object {
		return patch
	}
	if v.Kind() != Object {
		v = NewObject()
	}
	b.Spend(patch.ScanSteps())
	for name, value := range patch.Members() {
		if !b.Spend(2*v.EditSteps() + len(name)/16) {
			break
		}
		if value.Kind() == Null {
			v = v.Without(name)
			continue
		}
		old, exists := v.Member(name)
		if !exists {
			old = NewNull()
		}
		v = v.With(name, old.Merge(value, b))
	}
	return v
}
