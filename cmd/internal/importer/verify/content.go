package verify

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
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
	o := decode(v.payload)
	return o != nil && o.Expires != nil && !slices.ContainsFunc(o.Expires, c.outlasts)
}

func (c comparer) outlasts(deadline int64) bool { return deadline == 0 || deadline > c.horizon }

func (c comparer) sameContent(theirs, ours []byte) bool {
	if sameBody(theirs, ours) {
		return true
	}
	a, b := decode(theirs), decode(ours)
	if a == nil || b == nil || a.Kind != b.Kind {
		return false
	}
	switch a.Kind {
	case rdb.String:
		return sameString(a.Items[0], b.Items[0])
	case rdb.List:
		return slices.EqualFunc(a.Items, b.Items, bytes.Equal)
	case rdb.Stream:
		counted := !a.Stream.Uncounted && !b.Stream.Uncounted
		return streamDigest(a.Stream, counted) == streamDigest(b.Stream, counted)
	case rdb.Module:
		if a.Module.Name == seriesModule {
			description := c.describeSeries(theirs)
			return description != nil && bytes.Equal(description, c.describeSeries(ours))
		}
		normal := c.normalize(theirs)
		return sameBody(normal, ours) || sameBody(normal, c.normalize(ours))
	}
	return c.membersDigest(a) == c.membersDigest(b)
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

// decode returns the value in a payload, or nil.
func decode(payload []byte) (o *rdb.Object) {
	if rdb.DecodeUnlimited(restorable(payload), func(whole *rdb.Object) bool { o = whole; return true }) != nil {
		return nil
	}
	return o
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

// seed is random, so that no data can be prepared to collide.
var seed = maphash.MakeSeed()

// digest hashes a sequence of strings and numbers.
type digest struct{ maphash.Hash }

func newDigest() *digest {
	d := new(digest)
	d.SetSeed(seed)
	return d
}

func (d *digest) numbers(list ...uint64) {
	var buf [8]byte
	for _, n := range list {
		_, _ = d.Write(binary.LittleEndian.AppendUint64(buf[:0], n))
	}
}

func (d *digest) text(b []byte) {
	d.numbers(uint64(len(b)))
	_, _ = d.Write(b)
}

// take returns the hash of the sequence, and starts a new one.
func (d *digest) take() uint64 {
	defer d.Reset()
	return d.Sum64()
}

// membersDigest hashes a set, sorted set or hash regardless of the order of its members.
func (c comparer) membersDigest(o *rdb.Object) (sum uint64) {
	d, width := newDigest(), 1
	if o.Kind == rdb.Hash {
		width = 2
	}
	for i := range len(o.Items) / width {
		var extra uint64
		switch {
		case o.Expires != nil && !c.outlasts(o.Expires[i]):
			continue
		case o.Expires != nil:
			extra = uint64(o.Expires[i])
		case o.Kind == rdb.ZSet && o.Scores[i] != 0: // some encodings drop the sign of zero
			extra = math.Float64bits(o.Scores[i])
		}
		for _, item := range o.Items[i*width:][:width] {
			d.text(item)
		}
		d.numbers(extra)
		sum += d.take()
	}
	return sum
}

// streamDigest hashes a stream with its groups. It omits the times of deliveries and of consumers' activity, and the
// remembered IIDs, which each server keeps by its own clock. Unless counted is set, it omits what Redis 7.0 added.
func streamDigest(s *rdb.StreamObject, counted bool) uint64 {
	d := newDigest()
	for _, node := range s.Nodes {
		for _, e := range node.Entries {
			d.numbers(e.ID.MS, e.ID.Seq)
			for i, item := range e.Items {
				if e.Same {
					d.text(node.Fields[i])
				}
				d.text(item)
			}
			d.numbers(math.MaxUint64) // no string has this length
		}
	}
	limits := rdb.DefaultIdempotency()
	if s.Idempotency != nil {
		limits = *s.Idempotency
	}
	if d.numbers(s.Last.MS, s.Last.Seq, limits.Seconds, limits.Size); counted {
		d.numbers(s.MaxDeleted.MS, s.MaxDeleted.Seq, s.EntriesAdded)
	}
	sum := d.take()
	for i := range s.Groups {
		sum += groupDigest(&s.Groups[i], counted)
	}
	return sum
}

func groupDigest(g *rdb.StreamGroup, counted bool) uint64 {
	d := newDigest()
	var consumers uint64
	for _, c := range g.Consumers {
		d.text(c.Name)
		consumers += d.take()
	}
	d.text(g.Name)
	if d.numbers(g.Last.MS, g.Last.Seq, consumers, uint64(len(g.Released))); counted {
		d.numbers(uint64(g.Read))
	}
	for _, i := range g.Released {
		d.numbers(uint64(i))
	}
	for _, p := range g.Pending {
		d.numbers(p.ID.MS, p.ID.Seq, uint64(p.Count))
		d.text(g.Consumers[p.Owner].Name)
	}
	return d.take()
}
