package system

import (
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/feature"
)

// A node that lost its disk can rejoin under the same ID with a new data directory, called a new
// incarnation. Incarnation numbers increase, so that a member that was offline can tell which of
// two directories is newer.

// DirName returns the cluster-wide name of a data directory: its UUID, followed by a dot and the
// incarnation number unless that is 0.
func DirName(uuid string, incarnation uint64) string {
	if incarnation == 0 {
		return uuid
	}
	return uuid + "." + strconv.FormatUint(incarnation, 10)
}

// Incarnation returns the incarnation number in a directory name, or 0.
func Incarnation(dir string) uint64 {
	_, number, _ := strings.Cut(dir, ".")
	n, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// CanRejoin reports whether a former member may rejoin with dir: it must be a newer incarnation,
// and the cluster version must allow it.
func (s *State) CanRejoin(former Departure, dir string) bool {
	return s.Version() >= feature.ReusedNodeIDs && Incarnation(dir) > Incarnation(former.Dir)
}
