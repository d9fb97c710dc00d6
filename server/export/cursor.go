package export

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/backlog"
)

// Cursor says what a reader of the feed has had: all changes up to and including those of a log
// entry, or up to one of them. Its text is CLUSTER.INDEX, or CLUSTER.INDEX.PLACE.FORM.
type Cursor struct {
	cluster string // the beginning of the cluster's id; empty for a bare index
	index   uint64
	place   uint32
	form    uint64 // journal.Form, on which places depend; 0 if it has had the whole entry
}

// clusterDigits of an id tell clusters apart.
const clusterDigits = 8

var errCursor = errors.New("it is neither a log index nor a cursor")

// ParseCursor reads a cursor, or a log index.
func ParseCursor(text string) (c Cursor, err error) {
	parts := strings.SplitN(text, ".", 5)
	if len(parts) > 1 {
		c.cluster, parts = parts[0], parts[1:]
		if len(c.cluster) == 0 || len(c.cluster) > clusterDigits {
			return c, errCursor
		}
	}
	var numbers [4]uint64
	for i, part := range parts {
		if numbers[i], err = strconv.ParseUint(part, 10, [...]int{63, 32, 32, 32}[i]); err != nil {
			return c, errCursor
		}
	}
	c.index, c.place, c.form = numbers[0], uint32(numbers[1]), numbers[2]
	if len(parts) != 1 && (len(parts) != 3 || c.form == 0 || c.index == 0) {
		return c, errCursor
	}
	return c, nil
}

func (c Cursor) String() string {
	if c.form == 0 {
		return fmt.Sprintf("%s.%d", c.cluster, c.index)
	}
	return fmt.Sprintf("%s.%d.%d.%d", c.cluster, c.index, c.place, c.form)
}

// Index is the log index of the entry.
func (c Cursor) Index() uint64 { return c.index }

// entry returns the beginning of the first entry that the reader has not had as a whole.
func (c Cursor) entry() backlog.Cursor {
	if c.form == 0 {
		return backlog.After(c.index)
	}
	return backlog.Cursor{Index: c.index}
}

// covers says whether the reader has had a change of that entry or a later one.
func (c Cursor) covers(at backlog.Cursor) bool { return at.Index == c.index && at.Place <= c.place }

// noCluster stands for the id while a new node has none. No change comes before the id.
const noCluster = "new"

func shortID(cluster string) string {
	return cmp.Or(cluster[:min(len(cluster), clusterDigits)], noCluster)
}

// ErrForeign is wrapped by the errors about a cursor that means nothing here.
var ErrForeign = errors.New("this node cannot go on from there")

// fits returns an error unless the cursor is one of this log, which has got to applied.
func (c Cursor) fits(cluster string, applied uint64) error {
	switch {
	case c.cluster != "" && c.cluster != noCluster && c.cluster != shortID(cluster):
		return fmt.Errorf("%w: the cursor is one of another cluster; a restored or recovered cluster is a new one", ErrForeign)
	case c.form != 0 && c.form != backlog.Form:
		return fmt.Errorf("%w: the cursor comes from a version of raftkv that counts the changes of an entry differently; "+
			"ask a node with that version, or undo what you have of index %d and use from=%d", ErrForeign, c.index, c.index-1)
	case c.index > applied:
		return fmt.Errorf("%w: the log ends at index %d", ErrForeign, applied)
	}
	return nil
}
