package vector

import "unsafe"

const (
	pageMembers = 512
	memberSize  = int(unsafe.Sizeof(member{}))
)

// member ties an ID to its node. The members of a node form a doubly linked list.
type member struct{ node, next, prev uint32 }

// members maps IDs to nodes. A page without IDs is released.
type members struct {
	pages  []*[pageMembers]member
	counts []uint16 // of the IDs in each page
	inUse  int      // pages
	len    int
}

// node returns the node of id, or none.
func (m *members) node(id uint32) uint32 {
	if p := int(id / pageMembers); p >= len(m.pages) || m.pages[p] == nil {
		return none
	}
	return m.at(id).node
}

func (m *members) at(id uint32) *member { return &m.pages[id/pageMembers][id%pageMembers] }

// attach makes an absent ID a member of node n, whose record is r.
func (m *members) attach(id, n uint32, r *record) {
	p := int(id / pageMembers)
	for p >= len(m.pages) {
		m.pages, m.counts = append(m.pages, nil), append(m.counts, 0)
	}
	if m.pages[p] == nil {
		m.pages[p] = new([pageMembers]member)
		for i := range m.pages[p] {
			m.pages[p][i].node = none
		}
		m.inUse++
	}
	*m.at(id) = member{node: n, next: r.first, prev: none}
	if r.first != none {
		m.at(r.first).prev = id
	}
	r.first = id
	m.counts[p]++
	m.len++
}

// detach removes id from its node, whose record is r.
func (m *members) detach(id uint32, r *record) {
	e := m.at(id)
	if e.prev == none {
		r.first = e.next
	} else {
		m.at(e.prev).next = e.next
	}
	if e.next != none {
		m.at(e.next).prev = e.prev
	}
	e.node = none
	m.len--
	p := id / pageMembers
	if m.counts[p]--; m.counts[p] == 0 {
		m.pages[p] = nil
		m.inUse--
	}
}

func (m *members) bytes() int {
	return m.inUse*pageMembers*memberSize + 8*cap(m.pages) + 2*cap(m.counts)
}
