package importer

import (
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/system"
)

// maxShapes limits the sizes that a sizer remembers.
const maxShapes = 1 << 16

// sizer computes the memory that a key will use, given the command from converter.key.
type sizer struct {
	m      *fsm.Machine // empty between calls
	shapes map[stringShape]int64
}

// stringShape determines the size of a string key.
type stringShape struct {
	key, value int
	expires    bool
}

func newSizer() *sizer {
	m, _ := fsm.Bootstrap("sizer", system.Member{ID: "sizer"}) // for the newest version; these names are valid
	return &sizer{m: m, shapes: make(map[stringShape]int64)}
}

var wordDel = []byte("DEL")

// bound returns an upper bound, without building the value.
func (s *sizer) bound(c importstep.Command) int64 { return s.m.Growth(0, c.Args) }

func (s *sizer) exact(c importstep.Command) int64 {
	shape, isString := stringShape{len(c.Args[1]), len(c.Args[2]), len(c.Args) > 3}, is(c.Args[0], "SET")
	if size, known := s.shapes[shape]; known && isString {
		return size
	}
	applyLocally(s.m, 0, c.Args)
	size := s.m.Bytes()
	applyLocally(s.m, 0, [][]byte{wordDel, c.Args[1]})
	if size -= s.m.Bytes(); isString && size > 0 && len(s.shapes) < maxShapes { // an expired key has no size
		s.shapes[shape] = size
	}
	return size
}
