package export

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/backlog"
)

// Cursor is a position in the change feed: just after a log entry, or just after one change within
// an entry. Its text form is CLUSTER.INDEX or CLUSTER.INDEX.PLACE.FORM, where PLACE is the position
// of the change within the entry and FORM is the version of the scheme that numbers the changes.
type Cursor struct {
	cluster string // prefix of the cluster ID; empty for a bare index
	index   uint64
	place   uint32
	form    uint64 // version of the numbering of changes (backlog.Form); 0 at the end of an entry
}

// clusterDigits is the length of the cluster ID prefix in a cursor.
const clusterDigits = 8

var errMalformedCursor = errors.New("it is neither a log index nor a cursor")

// ParseCursor parses a cursor or a bare log index.
func ParseCursor(text string) (c Cursor, err error) {
	parts := strings.SplitN(text, ".", 5)
	if len(parts) > 1 {
		c.cluster, parts = parts[0], parts[1:]
		if len(c.cluster) == 0 || len(c.cluster) > clusterDigits {
			return c, errMalformedCursor
		}
	}
	var numbers [4]uint64
	for i, part := range parts {
		if numbers[i], err = strconv.ParseUint(part, 10, [...]int{63, 32, 32, 32}[i]); err != nil {
			return c, errMalformedCursor
		}
	}
	c.index, c.place, c.form = numbers[0], uint32(numbers[1]), numbers[2]
	if len(parts) != 1 && (len(parts) != 3 || c.form == 0 || c.index == 0) {
		return c, errMalformedCursor
	}
	return c, nil
}

func (c Cursor) String() string {
	if c.form == 0 {
		return fmt.Sprintf("%s.%d", c.cluster, c.index)
	}
	return fmt.Sprintf("%s.%d.%d.%d", c.cluster, c.index, c.place, c.form)
}

// Index returns the cursor's log index.
func (c Cursor) Index() uint64 { return c.index }

// entry returns the start of the first entry that the reader has not fully consumed.
func (c Cursor) entry() backlog.Cursor {
	if c.form == 0 {
		return backlog.After(c.index)
	}
	return backlog.Cursor{Index: c.index}
}

// covers reports whether the reader has already received the change at the given position, which
// must not precede c.entry().
func (c Cursor) covers(at backlog.Cursor) bool { return at.Index == c.index && at.Place <= c.place }

// noCluster stands in for the cluster ID on an uninitialized node. Such a cursor is valid in any
// cluster, because no change is made before the ID is assigned.
const noCluster = "new"

func shortID(cluster string) string {
	return cmp.Or(cluster[:min(len(cluster), clusterDigits)], noCluster)
}

// ErrInvalidCursor is wrapped by errors for cursors that this node cannot resume from.
var ErrInvalidCursor = errors.New("this node cannot go on from there")

// validate checks that c is a position in the given cluster's log, at or before the applied index.
func (c Cursor) validate(cluster string, applied uint64) error {
	switch {
	case c.cluster != "" && c.cluster != noCluster && c.cluster != shortID(cluster):
		return fmt.Errorf("%w: the cursor is one of another cluster; a restored or recovered cluster is a new one", ErrInvalidCursor)
	case c.form != 0 && c.form != backlog.Form:
		return fmt.Errorf("%w: the cursor comes from a version of raftkv that counts the changes of an entry differently; "+
			"ask a node with that version, or undo what you have of index %d and use from=%d", ErrInvalidCursor, c.index, c.index-1)
	case c.index > applied:
		return fmt.Errorf("%w: the log ends at index %d", ErrInvalidCursor, applied)
	}
	return nil
}
