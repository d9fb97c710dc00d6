//go:build integration

package generic_test

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// Encodings of old Redis versions, built from the descriptions in ziplist.c, zipmap.c, intset.c and
// rdb.h.

func oldString(s string) string {
	switch n := len(s); {
	case n < 64:
		return string(rune(n)) + s
	case n < 1<<14:
		return string([]byte{0x40 | byte(n>>8), byte(n)}) + s
	default:
		return string(binary.BigEndian.AppendUint32([]byte{0x80}, uint32(n))) + s
	}
}

func oldCount(n int) string {
	return oldString(strings.Repeat("x", n))[:len(oldString(strings.Repeat("x", n)))-n]
}

func oldZiplist(items []string) string {
	const head = 10
	b := make([]byte, head)
	before, last := 0, head
	for _, item := range items {
		last = len(b)
		if before < 254 {
			b = append(b, byte(before))
		} else {
			b = binary.LittleEndian.AppendUint32(append(b, 254), uint32(before))
		}
		b = appendZipped(b, item)
		before = len(b) - last
	}
	b = append(b, 255)
	binary.LittleEndian.PutUint32(b, uint32(len(b)))
	binary.LittleEndian.PutUint32(b[4:], uint32(last))
	binary.LittleEndian.PutUint16(b[8:], uint16(min(len(items), 65535)))
	return string(b)
}

func appendZipped(b []byte, item string) []byte {
	n, err := strconv.ParseInt(item, 10, 64)
	if err != nil || strconv.FormatInt(n, 10) != item {
		switch n := len(item); {
		case n < 64:
			b = append(b, byte(n))
		case n < 1<<14:
			b = append(b, 0x40|byte(n>>8), byte(n))
		default:
			b = binary.BigEndian.AppendUint32(append(b, 0x80), uint32(n))
		}
		return append(b, item...)
	}
	little := binary.LittleEndian.AppendUint64(nil, uint64(n))
	switch {
	case 0 <= n && n <= 12:
		return append(b, 0xf1+byte(n))
	case n == int64(int8(n)):
		return append(append(b, 0xfe), little[:1]...)
	case n == int64(int16(n)):
		return append(append(b, 0xc0), little[:2]...)
	case -1<<23 <= n && n < 1<<23:
		return append(append(b, 0xf0), little[:3]...)
	case n == int64(int32(n)):
		return append(append(b, 0xd0), little[:4]...)
	}
	return append(append(b, 0xe0), little...)
}

func oldZipmap(pairs []string) string {
	b := []byte{byte(min(len(pairs)/2, 254))}
	for i, s := range pairs {
		if len(s) < 254 {
			b = append(b, byte(len(s)))
		} else {
			b = binary.LittleEndian.AppendUint32(append(b, 254), uint32(len(s)))
		}
		if i%2 == 1 { // a value may be followed by padding
			free := len(s) % 3
			b = append(append(append(b, byte(free)), s...), make([]byte, free)...)
		} else {
			b = append(b, s...)
		}
	}
	return string(append(b, 255))
}

func oldScore(score string) string {
	switch score {
	case "inf":
		return "\xfe"
	case "-inf":
		return "\xff"
	}
	return string(rune(len(score))) + score
}

// oldForm returns a random payload in an old encoding and a command that reads the value.
func (r *dumpRig) oldForm() (payload string, show []string) {
	n := 1 + r.IntN([...]int{3, 30, 200}[r.IntN(3)])
	var items, pairs, scored []string
	var body, table strings.Builder
	seen := map[string]bool{}
	for range n {
		item, value, score := r.text(), r.text(), r.score()
		items = append(items, item)
		if seen[item] || len(pairs) > 0 && len(item) > 100 && r.IntN(4) > 0 {
			continue
		}
		seen[item] = true
		pairs, scored = append(pairs, item, value), append(scored, item, score)
		body.WriteString(oldString(item) + oldScore(score))
		table.WriteString(oldString(item) + oldString(value))
	}
	scored = inScoreOrder(scored)
	for i := 1; i < len(scored); i += 2 {
		if scored[i] == "-0" { // Redis keeps -0 in a small set until the score is rewritten
			scored[i] = "0"
		}
	}
	form, list, hash, zset := r.IntN(8), []string{"LRANGE", "k", "0", "-1"}, []string{"HGETALL", "k"}, []string{"ZRANGE", "k", "0", "-1", "WITHSCORES"}
	switch form {
	case 0:
		payload, show = "\x01"+oldCount(n), list
		for _, item := range items {
			payload += oldString(item)
		}
	case 1:
		payload, show = "\x03"+oldCount(len(scored)/2)+body.String(), zset
	case 2:
		payload, show = "\x04"+oldCount(len(pairs)/2)+table.String(), hash
	case 3:
		payload, show = "\x09"+oldString(oldZipmap(pairs)), hash
	case 4:
		payload, show = "\x0a"+oldString(oldZiplist(items)), list
	case 5:
		payload, show = "\x0c"+oldString(oldZiplist(scored)), zset
	case 6:
		payload, show = "\x0d"+oldString(oldZiplist(pairs)), hash
	case 7:
		at := r.IntN(n)
		payload, show = "\x0e\x03"+oldString(oldZiplist(items[:at]))+oldString(oldZiplist(nil))+oldString(oldZiplist(items[at:])), list
	}
	return string(rdb.Seal([]byte(payload), uint16(1+r.IntN(9)))), show
}

// inScoreOrder sorts members by score, as a small sorted set requires. Redis does not check the
// order.
func inScoreOrder(scored []string) (sorted []string) {
	type pair struct {
		member, text string
		score        float64
	}
	var pairs []pair
	for i := 0; i < len(scored); i += 2 {
		score, _ := strconv.ParseFloat(scored[i+1], 64)
		pairs = append(pairs, pair{scored[i], scored[i+1], score})
	}
	slices.SortFunc(pairs, func(a, b pair) int { return cmp.Or(cmp.Compare(a.score, b.score), strings.Compare(a.member, b.member)) })
	for _, p := range pairs {
		sorted = append(sorted, p.member, p.text)
	}
	return sorted
}

// TestRestoreOldForms checks that old encodings are decoded as in Redis.
func TestRestoreOldForms(t *testing.T) {
	r := newDumpRig(t, 7)
	for round := range tier.Size(100, 400) {
		if round%20 == 0 {
			r.settings()
		}
		payload, show := r.oldForm()
		r.both("RESTORE", "k", "0", payload, "REPLACE")
		theirs, ours := r.show(r.real, show...), r.show(r.our, show...)
		if theirs != ours && (show[0] != "HGETALL" || !equalLines([]byte(theirs), []byte(ours))) {
			ours, theirs = trimCommonPrefix(ours, theirs)
			t.Fatalf("round %d: form %d\ngot  %.300q\nwant %.300q", round, payload[0], ours, theirs)
		}
		if got, want := r.our.Do("OBJECT", "ENCODING", "k"), r.real.Do("OBJECT", "ENCODING", "k"); !bytes.Equal(got, want) {
			t.Fatalf("round %d: form %d: encoding %q, want %q", round, payload[0], got, want)
		}
	}
}

// normalizePayload removes what varies between runs from a Redis payload: hash table order and
// timestamps after start.
func normalizePayload(t *testing.T, payload string, start uint64) string {
	const footer, formSet, formHash, formStream2 = 10, 2, 4, 19
	b := []byte(payload[:len(payload)-footer])
	switch b[0] {
	case formStream2:
		for i := 0; i+8 <= len(b); i++ {
			if ms := binary.LittleEndian.Uint64(b[i:]); start <= ms && ms <= uint64(time.Now().UnixMilli()) {
				binary.LittleEndian.PutUint64(b[i:], 1_700_000_000_000)
			}
		}
	case formSet, formHash:
		o, err := rdb.Decode([]byte(payload), math.MaxInt32)
		if err != nil {
			t.Fatal(err)
		}
		each := int(b[0] / 2) // items per member or field
		var entries []string
		for i := 0; i < len(o.Items); i += each {
			entry := ""
			for _, item := range o.Items[i : i+each] {
				entry += oldString(string(item))
			}
			entries = append(entries, entry)
		}
		slices.Sort(entries)
		b = append(append(b[:1], oldCount(len(entries))...), strings.Join(entries, "")...)
	}
	return string(rdb.Seal(b, rdb.Version))
}

// damage corrupts a payload slightly and fixes up its checksum.
func (r *dumpRig) damage(payload string) string {
	const footer = 10
	b := []byte(payload[:len(payload)-footer])
	for range 1 + r.IntN(3) {
		at := min(len(b)-1, 1+r.IntN(len(b)))
		if r.IntN(3) == 0 {
			at = min(at, 1+r.IntN(40))
		}
		switch r.IntN(7) {
		case 0:
			b[at] ^= 1 << r.IntN(8)
		case 1:
			b[at] = [...]byte{0, 1, 2, 0x7f, 0x80, 0xc0, 0xf1, 0xfe, 0xff}[r.IntN(9)]
		case 2:
			b[at]++
		case 3:
			b[at]--
		case 4:
			if len(b) > 2 {
				b = append(b[:at:at], b[at+1:]...)
			}
		case 5:
			n := r.IntN(min(12, len(b)-at) + 1)
			b = append(b[:at+n:at+n], b[at:]...)
		case 6:
			from := r.IntN(len(b))
			copy(b[at:], b[from:min(len(b), from+r.IntN(8))])
		}
	}
	return string(rdb.Seal(b, rdb.Version))
}

// recordedFirst matches a stream's first entry ID, which Redis loads unchecked.
var recordedFirst = regexp.MustCompile(`recorded-first-entry-id\r\n\$\d+\r\n[0-9-]+`)

// groupLag matches the lag of a group, which Redis computes from that ID.
var groupLag = regexp.MustCompile(`\$3\r\nlag\r\n[_:$]-?\d*`)

// maskFirstID removes the parts of two stream replies that depend on the first ID, since Redis may
// have accepted a wrong ID.
func maskFirstID(a, b string) (string, string) {
	lie := recordedFirst.FindString(a) != recordedFirst.FindString(b)
	for _, s := range []*string{&a, &b} {
		*s = recordedFirst.ReplaceAllString(*s, "")
		if lie {
			*s = groupLag.ReplaceAllString(*s, "")
		}
	}
	return a, b
}

// The forms of a small sorted set.
const (
	formZSetZiplist  = 12
	formZSetListpack = 17
)

// withoutMinusZero replaces -0 with 0 in Redis's reply for a restored small sorted set. Redis keeps
// the score text from the payload, so it shows -0, even for values such as -1e-400.
func withoutMinusZero(shown string) string {
	return strings.ReplaceAll(shown, "\r\n,-0\r\n", "\r\n,0\r\n")
}

// trimCommonPrefix removes the common prefix of a and b.
func trimCommonPrefix(a, b string) (string, string) {
	i := 0
	for i < len(a) && i < len(b) && a[i] == b[i] {
		i++
	}
	i = max(0, i-60)
	return a[i:], b[i:]
}

var showByType = map[string][]string{
	"string": {"GET", "k"}, "list": {"LRANGE", "k", "0", "-1"}, "hash": {"HGETALL", "k"}, "set": {"SMEMBERS", "k"},
	"zset": {"ZRANGE", "k", "0", "-1", "WITHSCORES"}, "stream": {"XINFO", "STREAM", "k", "FULL", "COUNT", "0"},
}

// TestRestoreDamaged sends corrupt payloads to both servers. RaftKV must accept none that Redis
// rejects under full sanitization, and reject few that it accepts. If both accept a payload, the
// values must match.
func TestRestoreDamaged(t *testing.T) {
	r := newDumpRig(t, 8)
	for _, s := range []string{"sanitize-dump-payload yes", "rdbcompression no"} {
		if reply := r.real.Do(append([]string{"CONFIG", "SET"}, strings.Fields(s)...)...); reply[0] != '+' {
			t.Fatalf("%s: %s", s, reply)
		}
	}
	start := uint64(time.Now().UnixMilli())
	rounds := tier.Size(90, 300)
	taken, refused := 0, map[string]int{}
	for range rounds {
		var good string
		if r.IntN(3) == 0 {
			good, _ = r.oldForm()
		} else {
			r.both("FLUSHALL")
			r.make()
			good = normalizePayload(t, payload(t, r.real.Do("DUMP", "k")), start)
		}
		if len(good) > 5000 {
			continue
		}
		for range 60 {
			bad := r.damage(good)
			theirs, ours := r.real.Do("RESTORE", "k", "0", bad, "REPLACE"), r.our.Do("RESTORE", "k", "0", bad, "REPLACE")
			if theirs[0] != ours[0] {
				if ours[0] == '+' {
					t.Fatalf("form %d was accepted, Redis says %q: %q", bad[0], theirs, bad)
				}
				refused[fmt.Sprint("form ", bad[0])]++
				continue
			}
			if theirs[0] == '-' {
				if !bytes.Equal(theirs, ours) {
					t.Fatalf("form %d: %q, Redis says %q: %q", bad[0], ours, theirs, bad)
				}
				continue
			}
			taken++
			kind := strings.Trim(string(r.real.Do("TYPE", "k")), "+\r\n")
			a, b := r.show(r.real, showByType[kind]...), r.show(r.our, showByType[kind]...)
			a, b = maskFirstID(a, b)
			if bad[0] == formZSetZiplist || bad[0] == formZSetListpack {
				a = withoutMinusZero(a)
			}
			if a != b && !equalLines([]byte(a), []byte(b)) {
				a, b = trimCommonPrefix(a, b)
				t.Fatalf("form %d: %q\ngot  %.300q\nwant %.300q", bad[0], bad, b, a)
			}
		}
	}
	// Redis reads into the footer, ignores trailing data, and accepts NaN scores and unordered
	// stream entries (see rdb/DESIGN.md).
	alone := 0
	for _, n := range refused {
		alone += n
	}
	t.Logf("%d were accepted by both, %d by Redis alone: %v", taken, alone, refused)
	if taken < rounds*10/3 || alone > taken {
		t.Errorf("%d payloads were accepted by both, %d by Redis alone", taken, alone)
	}
}
