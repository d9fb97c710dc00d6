package compat

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
)

// sameDump compares the contents of two payloads, and their bytes where the contents determine
// them. RESTORE commands made from these payloads show that each side accepts the other's.
func sameDump(x *exchange, a, b resp.Value) bool {
	if a.Kind != b.Kind || a.Kind != resp.KindBulk || rdb.Check(a.Str) != nil || rdb.Check(b.Str) != nil {
		return false
	}
	ours, err := rdb.Decode(a.Str, resp.MaxBulk)
	theirs, err2 := rdb.Decode(b.Str, resp.MaxBulk)
	if err != nil || err2 != nil || ours.Kind != theirs.Kind || len(ours.Items) != len(theirs.Items) {
		return false
	}
	switch ours.Kind {
	case rdb.Hash, rdb.Set, rdb.ZSet:
		if x.player.unordered(string(x.args[1])) || (x.player.enlarged || x.player.shuffled) && ours.Kind == rdb.ZSet {
			return slices.Equal(memberTexts(ours), memberTexts(theirs))
		}
	case rdb.List:
		return slices.EqualFunc(ours.Items, theirs.Items, bytes.Equal)
	case rdb.Stream:
		return sameStreams(ours.Stream, theirs.Stream, x.player.ref == redis8)
	}
	if a.Str[0] == formIntset && b.Str[0] == formIntset || !bytes.Equal(versionOf(a.Str), versionOf(b.Str)) || ours.Kind == rdb.ZSet && x.player.ref == redis70 {
		return slices.EqualFunc(ours.Items, theirs.Items, bytes.Equal) && slices.Equal(ours.Scores, theirs.Scores)
	}
	plain, ok := plainPayload(a.Str)
	other, ok2 := plainPayload(b.Str)
	return ok && ok2 && bytes.Equal(plain, other)
}

// sameStreams compares streams, and allows small differences in times. It compares the groups' read
// counts only if counters is set.
func sameStreams(a, b *rdb.StreamObject, counters bool) bool {
	if idempotencyOf(a) != idempotencyOf(b) {
		return false
	}
	a.Idempotency, b.Idempotency = nil, nil
	near := func(p, q *int64) {
		if max(*p-*q, *q-*p) <= maxSkew {
			*p = *q
		}
	}
	for i := 0; i < min(len(a.Groups), len(b.Groups)); i++ {
		g, h := &a.Groups[i], &b.Groups[i]
		if !counters {
			g.Read = h.Read
		}
		for j := 0; j < min(len(g.Pending), len(h.Pending)); j++ {
			near(&g.Pending[j].Time, &h.Pending[j].Time)
		}
		for j := 0; j < min(len(g.Consumers), len(h.Consumers)); j++ {
			c, d := &g.Consumers[j], &h.Consumers[j]
			if seenLater("seen-time", c.Seen, d.Seen) {
				c.Seen = d.Seen
			}
			near(&c.Seen, &d.Seen)
			c.Active = d.Active // neither payload has it: both are in the form of 7.0
		}
	}
	return reflect.DeepEqual(a, b)
}

// idempotencyOf summarizes a stream's idempotency state. The order of its producers is not defined.
func idempotencyOf(s *rdb.StreamObject) string {
	m := rdb.DefaultIdempotency()
	if s.Idempotency != nil {
		m = *s.Idempotency
	}
	return fmt.Sprint(m.Seconds, m.Size, m.Added, m.Duplicates, m.IIDs, m.Bytes)
}

// formIntset is the type byte of an intset payload.
const formIntset = 11

func versionOf(payload []byte) []byte { return payload[len(payload)-footer : len(payload)-8] }

// footer is the length of a payload's version and checksum.
const footer = 10

// plainPayload returns the payload of a string with the string uncompressed, and without the
// checksum.
func plainPayload(payload []byte) (plain []byte, ok bool) {
	if len(payload) < 1+footer {
		return nil, false
	}
	const formString = 0
	o, err := rdb.Decode(append([]byte{formString}, payload[1:]...), resp.MaxBulk)
	if err != nil {
		return nil, false
	}
	plain = append(binary.AppendUvarint(payload[:1:1], uint64(len(o.Items[0]))), o.Items[0]...)
	return append(plain, payload[len(payload)-footer:len(payload)-8]...), true
}

// memberTexts returns the sorted members, each with its value or score.
func memberTexts(o *rdb.Object) (all []string) {
	for i := 0; i < len(o.Items); i++ {
		text := fmt.Sprintf("%q", o.Items[i])
		switch o.Kind {
		case rdb.Hash:
			i++
			text += fmt.Sprintf(" %q", o.Items[i])
		case rdb.ZSet:
			text += fmt.Sprint(" ", o.Scores[i])
		}
		all = append(all, text)
	}
	slices.Sort(all)
	return all
}
