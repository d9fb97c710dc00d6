package system

import (
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/feature"
)

// A node that lost its disk can come back under the same id, with a new data directory.
// That is a new incarnation of the id. The numbers of an id's incarnations rise, so that
// a member that was away can tell which of two directories is newer. The number is part
// of the directory's name. The first incarnation has none.

// DirName is the cluster's name for a data directory: its UUID, followed by a dot and the
// number of the incarnation if there is one.
func DirName(uuid string, incarnation uint64) string {
	if incarnation == 0 {
		return uuid
	}
	return uuid + "." + strconv.FormatUint(incarnation, 10)
}

// Incarnation is the number in a directory's name, 0 if there is none.
func Incarnation(dir string) uint64 {
	_, number, _ := strings.Cut(dir, ".")
	n, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// Returns says whether a former member may come back with this data directory: it is a
// newer incarnation, and the cluster version allows it.
func (s *State) Returns(gone Departure, dir string) bool {
	return s.Version() >= feature.ReusedNodeIDs && Incarnation(dir) > Incarnation(gone.Dir)
}
