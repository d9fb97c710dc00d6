package verify

import (
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/types/timeseries"
	"github.com/raftkv/raftkv/resp"
)

// comparer compares values by what clients can read, whatever their encodings.
type comparer struct {
	// horizon is a time by the cluster's clock. Keys and fields that expire by then may be missing on either side.
	horizon int64
	scratch func(args [][]byte) []byte
}

// difference describes how the cluster's value differs from the source's, or returns "".
func (c comparer) difference(theirs, ours value) string {
	slack := theirs.slack + ours.slack
	switch {
	case theirs.payload == nil && ours.payload == nil:
	case ours.payload == nil:
		if !c.expiring(theirs) && !isEmpty(theirs.payload) {
			return "is missing"
		}
	case theirs.payload == nil:
		if !c.expiring(ours) {
			return "is not in the source"
		}
	case !c.sameContent(theirs.payload, ours.payload):
		return "has another value"
	case !theirs.links.equal(ours.links):
		return "has other compaction rules"
	case (theirs.deadline == 0) != (ours.deadline == 0), max(theirs.deadline-ours.deadline, ours.deadline-theirs.deadline) > slack:
		return "has another expiry time"
	}
	return ""
}

// expiring reports whether a key, or each of its fields, expires by the horizon.
func (c comparer) expiring(v value) bool {
	if v.deadline != 0 && v.deadline-v.slack <= c.horizon {
		return true
	}
	s := c.summarize(v.payload)
	return s != nil && s.kind == rdb.Hash && s.members == 0
}

func (c comparer) outlasts(deadline int64) bool { return deadline == 0 || deadline > c.horizon }

func (c comparer) sameContent(theirs, ours []byte) bool {
	if sameBody(theirs, ours) {
		return true
	}
	a, b := c.summarize(theirs), c.summarize(ours)
	if a == nil || b == nil || a.kind != b.kind {
		return false
	}
	switch a.kind {
	case rdb.String:
		return sameString(a.text, b.text)
	case rdb.Stream:
		return a.content == b.content && (a.uncounted || b.uncounted || a.counts == b.counts)
	case rdb.Module:
		if a.module == timeseries.TypeName {
			description := c.describeSeries(theirs)
			return description != nil && bytes.Equal(description, c.describeSeries(ours))
		}
		normal := c.normalize(theirs)
		return sameBody(normal, ours) || sameBody(normal, c.normalize(ours))
	}
	return a.content == b.content
}

// footerSize is the size of a payload's version and checksum.
const footerSize = 10

// isEmpty reports whether a payload holds a collection without members, which a failed command can leave behind in old
// servers. Like Redis, the reader of RDB files drops such a key.
func isEmpty(payload []byte) bool {
	version, err := rdb.PayloadVersion(payload)
	if err != nil || len(payload) <= footerSize {
		return false
	}
	const emptyKey, endWithoutChecksum = "\x00", "\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	head := fmt.Sprintf("REDIS%04d%s%s", version, payload[:1], emptyKey)
	body := bytes.NewReader(payload[1 : len(payload)-footerSize])
	file, err := rdbfile.NewReader(io.MultiReader(strings.NewReader(head), body, strings.NewReader(endWithoutChecksum)))
	if err == nil {
		file.SkipValues = true
		_, err = file.Next()
	}
	return err == io.EOF
}

// sameBody reports whether two payloads are equal apart from their versions and checksums.
func sameBody(a, b []byte) bool {
	return len(a) > footerSize && len(a) == len(b) && bytes.Equal(a[:len(a)-footerSize], b[:len(b)-footerSize])
}

// restorable converts a payload from any server for RESTORE. It returns nil if RaftKV has no such type.
func restorable(payload []byte) []byte {
	r, err := rdbfile.Inspect(payload)
	if err != nil || r.What != rdb.Value {
		return nil
	}
	return r.Value
}

// normalize returns the payload that RaftKV writes for the same value, or nil. Only a module's type can decode its values.
func (c comparer) normalize(payload []byte) []byte {
	c.scratch(append(client.Args("RESTORE", "k", "0"), restorable(payload)))
	dump, _ := resp.Parse(c.scratch(client.Args("DUMP", "k")))
	c.scratch(client.Args("DEL", "k"))
	if dump.Err() != nil {
		return nil
	}
	return dump.Str
}

// sameString compares two strings. Redis caches the count in the header of a HyperLogLog, and RaftKV marks it as stale.
func sameString(a, b []byte) bool {
	const countAt, headerSize, stale = 8, 16, 0x80
	if len(a) > headerSize && len(b) > headerSize && bytes.HasPrefix(a, []byte("HYLL")) && (a[headerSize-1]|b[headerSize-1])&stale != 0 {
		return bytes.Equal(a[:countAt], b[:countAt]) && bytes.Equal(a[headerSize:], b[headerSize:])
	}
	return bytes.Equal(a, b)
}
