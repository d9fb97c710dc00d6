package rdb

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

// No server after Redis 8.8 and Valkey 9.1 runs in these tests. The bytes follow Redis's own tests of
// hash templates, and RedisShake's reader.

// packedString returns a listpack as an RDB string.
func packedString(items ...string) string {
	return string(formOf(0, packOf(items...))[1:])
}

var newerPayloads = []struct{ body, want string }{
	{"\x00\x01v", "string [v] []"},
	{"\xf1\x00\x01v", "string [v] [" + string(LostNoEvict) + "]"},
	{"\x1d\x00" + packedString("f", "g") + packedString("0", "1", "x"), "hash [f 1 g x] []"},
	{"\x1d\x01\x01\x01f" + packedString("9", "1"), "hash [f 1] []"},
	{"\x1f\x01\x02\x01f\x01g\xc0\x01\x01x", "hash [f 1 g x] []"},
	{"\x1f\x00" + packedString("f") + "\x01x", "hash [f x] []"},
	{"\x23earliest\x01\x01\x01a", "set [a] [" + string(LostMemberExpiry) + "]"},
	{"\x1d\x00" + packedString("f", "g") + packedString("0", "1"), ErrFormat.Error()},
	{"\x1e" + packedString("5", "1"), ErrFormat.Error()}, // only a file has templates
	{"\x1f\x02", ErrFormat.Error()},
	{"\x25\x00", ErrFormat.Error()},
}

func TestInspectConvertsNewerPayloads(t *testing.T) {
	for _, c := range newerPayloads {
		sealed := Seal([]byte(c.body), versionRedis812)
		unsummed := append(bytes.Clone(sealed[:len(sealed)-8]), make([]byte, 8)...)
		for _, payload := range [][]byte{sealed, unsummed} {
			if Check(payload) == nil {
				t.Errorf("%q: RESTORE takes it, which needs a cluster version", payload)
			}
			rec, err := Inspect(payload)
			got := fmt.Sprint(err)
			if err == nil {
				o := roundTrip(t, rec.Value)
				got = fmt.Sprintf("%s %s %v", o.Kind, o.Items, rec.Lost)
			}
			if got != c.want {
				t.Errorf("%q: got %s, want %s", payload, got, c.want)
			}
		}
		sealed[0]++
		if _, err := Inspect(sealed); err != ErrPayload {
			t.Errorf("%q with a wrong checksum: %v", c.body, err)
		}
	}
}

func TestValkey92File(t *testing.T) {
	file := fileOf(versionValkey92, "\x17\x01p\x01\x01/\x01\x01f\x01v", "\x16\x01h\x01\x01a\x011\x05\x00\x00\x00\x00\x00\x00\x00")
	got, err := lines(bytes.NewReader(file), nil)
	if err != nil || len(got) != 2 || !strings.Contains(got[0], "path hash") || got[1] != `0 "h" hash @0 [a 1] [] [5]` {
		t.Errorf("got %q, %v", got, err)
	}
}

// A template's field names count toward the size of each hash that uses them.
func TestConvertedValueHasALimit(t *testing.T) {
	file := fileOf(versionRedis810, "\xf2\x00\x01\x3f"+strings.Repeat("f", 63), "\x20\x01k\x00\x01v")
	got, err := lines(bytes.NewReader(file), func(r *Reader) { r.MaxValue = 70 })
	if err != nil || len(got) != 1 || !strings.Contains(got[0], "larger than 70 bytes") {
		t.Errorf("got %q, %v", got, err)
	}
}

// FuzzInspect checks that any returned Value has a version and checksum that RESTORE accepts.
func FuzzInspect(f *testing.F) {
	for _, c := range newerPayloads {
		f.Add([]byte(c.body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if rec, err := Inspect(Seal(bytes.Clone(body), versionRedis812)); err == nil && rec.What == Value && Check(rec.Value) != nil {
			t.Errorf("got %q", rec.Value)
		}
	})
}
