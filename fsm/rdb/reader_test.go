package rdb

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

// fileOf builds a file from the format description, without using File.
func fileOf(version int, parts ...string) []byte {
	b := fmt.Appendf(nil, "REDIS%04d", version)
	if version >= 80 {
		b = fmt.Appendf(nil, "VALKEY%03d", version)
	}
	b = append(append(b, strings.Join(parts, "")...), 0xff)
	if version < 5 {
		return b
	}
	return binary.LittleEndian.AppendUint64(b, ^crc64.Update(^uint64(0), crc64.MakeTable(0x95ac9329ac4bc9b5), b))
}

// keyed inserts a short key into a payload body.
func keyed(key string, body []byte) string {
	return string(body[:1]) + string(rune(len(key))) + key + string(body[1:])
}

// lines returns one line per record, and any error other than io.EOF.
func lines(in io.Reader, change func(*Reader)) (all []string, err error) {
	r, err := NewReader(in)
	if err == nil && change != nil {
		change(r)
	}
	for err == nil {
		var rec *Record
		if rec, err = r.Next(); err == nil {
			all = append(all, line(rec))
		}
	}
	if err == io.EOF {
		err = nil
	}
	return all, err
}

func line(r *Record) string {
	switch r.What {
	case Aux:
		return fmt.Sprintf("aux %s=%s", r.Key, r.Value)
	case Library:
		return "library " + string(r.Value)
	case Sizes:
		return fmt.Sprintf("db %d has %d", r.DB, r.Keys)
	case Foreign:
		return fmt.Sprintf("foreign %q (%t): %s", r.Key, r.Key != nil, r.Why)
	}
	value := string(r.Value)
	if r.Kind != String && r.Value != nil {
		value = "invalid"
		if o, err := Decode(r.Value, testBudget); err == nil && Check(r.Value) == nil {
			value = fmt.Sprintf("%s %v %v", o.Items, o.Scores, o.Expires)
		}
	}
	return strings.TrimSuffix(fmt.Sprintf("%d %q %s @%d %s %v", r.DB, r.Key, r.Kind, r.Expires, value, r.Lost), " []")
}

// moduleID is the ID of version 3 of the ReJSON-RL type.
const moduleID = "\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03"

// history lists the features that each version added and the expected records. A version's file
// includes all earlier features.
var history = []struct {
	version    int
	part, want string
}{
	{1, "\xfe\x00\x00\x01s\x02hi", `0 "s" string @0 hi`},
	{1, "\x00\x00\x00", `0 "" string @0 `},
	{1, "\xfd\x00\xf1\x53\x65\x00\xc0\x07\xc2\x00\x00\x00\x80", `0 "7" string @1700000000000 -2147483648`},
	{1, keyed("lzf", samples()["packed"]), `0 "lzf" string @0 ` + strings.Repeat("a", 96)},
	{1, "\xfe\x09" + keyed("l", samples()["list"]), `9 "l" list @0 [a 5] [] []`},
	{1, "\xfd\x01\x00\x00\x00\x02\x05empty\x00", ""},
	{1, keyed("z", samples()["zset of texts"]), `9 "z" zset @0 [a b c] [1.5 +Inf -Inf] []`},
	{2, keyed("h", samples()["zipmap"]), `9 "h" hash @0 [a 1 b 2] [] []`},
	{2, keyed("i", samples()["intset"]), `9 "i" set @0 [5] [] []`},
	{2, keyed("zl", samples()["ziplist"]), `9 "zl" list @0 [a 6 1000] [] []`},
	{2, keyed("empty", formOf(formListZiplist, fromHex("0b000000 0a000000 0000 ff"))), ""},
	{2, keyed("zz", samples()["zset in a ziplist"]), `9 "zz" zset @0 [a] [1000] []`},
	{3, "\xfc\x01\x68\xe5\xcf\x8b\x01\x00\x00\x00\x01t\x01v", `9 "t" string @1700000000001 v`},
	{3, "\xfc\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01t\x01v", `9 "t" string @1 v`},
	{3, "\xfc\xfb\xff\xff\xff\xff\xff\xff\xff\x00\x01t\x01v", `9 "t" string @1 v`},
	{4, keyed("hz", samples()["hash in a ziplist"]), `9 "hz" hash @0 [a 1000] [] []`},
	{7, "\xfa\x0aredis-bits\xc0\x40", "aux redis-bits=64"},
	{7, "\xfe\x40\x64\xfb\x03\x01", "db 100 has 3"},
	{7, "\x0e\x01q\x02\x0b\x0b\x00\x00\x00\x0a\x00\x00\x00\x00\x00\xff" + string(samples()["ziplist"][1:]), `100 "q" list @0 [a 6 1000] [] []`},
	{7, "\x0e\x05empty\x01\x0b\x0b\x00\x00\x00\x0a\x00\x00\x00\x00\x00\xff", ""},
	{8, keyed("z2", samples()["zset"]), `100 "z2" zset @0 [a] [1.5] []`},
	{8, "\x00\x01w\x81\x00\x00\x00\x00\x00\x00\x00\x01v", `100 "w" string @0 v`},
	{8, "\x07\x00" + moduleID + "\x01\x05\x02\x06\x03abcd\x04abcdefgh\x05\x02{}\x00", `foreign "" (true): a value of the module type ReJSON-RL`},
	{9, "\xf7" + moduleID + "\x02\x02\x05\x01x\x00", `foreign "" (false): auxiliary data of module type ReJSON-RL`},
	{9, "\xf7" + moduleID + "\x02\x01\x02\x01\x00", `foreign "" (false): auxiliary data of module type ReJSON-RL`},
	{9, "\xf7" + moduleID + "\x02\x01\x02\x00\x00", ""}, // an unused module
	{9, "\xf8\x40\x80\xf9\xff\x00\x01u\x01v", `100 "u" string @0 v`},
	{10, "\xf5\x04code", "library code"},
	{10, "\xf6\x01n\x03LUA\x01\x01d\x04code", `foreign "" (false): a function library from a Redis 7.0 release candidate`},
	{10, "\x12\x01p\x01\x01\x071234567", `100 "p" list @0 [1234567] [] []`},
	{12, "\xf4\x01\x02\x03" + keyed("e", samples()["early timed hash"]), `100 "e" hash @0 [a b c d] [] [0 1700000000000]`},
	{13, "\xf3\x01meta\x02\x05\x00\x00\x01m\x01v", `100 "m" string @0 v [` + string(LostKeyMeta) + "]"},
	{14, "\x00\x01n\x01v", `100 "n" string @0 v`},
	{15, "\xf2\x05\x02\x01a\x01b\xf2\x00\x01\x01c", ""},
	{15, "\x1e\x02t1" + packedString("5", "1", "x"), `100 "t1" hash @0 [a 1 b x] [] []`},
	{15, "\x20\x02t2\x00\xc0\x07", `100 "t2" hash @0 [c 7] [] []`},
	{16, "\xf1\x00\x01b\x01v", `100 "b" string @0 v [` + string(LostNoEvict) + "]"},
	{17, "\x21\x02bm\x08\x03abc", `foreign "bm" (true): a Redis 8.12 compressed bitmap`},
	{17, "\x22\x02s1earliest" + packedString("a", "1700000000000", "b", "0"), `100 "s1" set @0 [a b] [] [] [` + string(LostMemberExpiry) + "]"},
	{17, "\x22\x02s2earliest" + packedString("a", "0"), `100 "s2" set @0 [a] [] []`},
	{17, "\x23\x02s3earliest\x02\x00\x01a\x01\x01b", `100 "s3" set @0 [a b] [] [] [` + string(LostMemberExpiry) + "]"},
	{17, "\x24\x01g\x05", `foreign "g" (true): a Redis 8.12 GCRA rate limiter`},
}

func fileUpTo(version int) (file []byte, want []string) {
	var parts []string
	for _, h := range history {
		if h.version <= version {
			parts = append(parts, h.part)
			if h.want != "" {
				want = append(want, h.want)
			}
		}
	}
	return fileOf(version, parts...), want
}

// TestEveryVersion reads each file in several ways and checks that no trailing bytes are consumed.
func TestEveryVersion(t *testing.T) {
	for version := 1; version <= versionRedis812+1; version++ {
		file, want := fileUpTo(version)
		for _, slow := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.DataErrReader} {
			for _, size := range []int{16, 4096} {
				in := bufio.NewReaderSize(slow(bytes.NewReader(append(file, "behind"...))), size)
				var r *Reader
				got, err := lines(in, func(it *Reader) { r = it })
				if err != nil || !slices.Equal(got, want) {
					t.Fatalf("version %d: %v\n got %q\nwant %q", version, err, got, want)
				}
				if rest, _ := io.ReadAll(in); string(rest) != "behind" || r.Offset() != int64(len(file)) || r.version != version {
					t.Errorf("version %d read as %d: at %d of %d, and %q is left", version, r.version, r.Offset(), len(file), rest)
				}
			}
		}
	}
}

var valkeyFile = fileOf(80, "\xf3\x03job\x01\x05\x09",
	"\x16\x01h\x03\x01a\x011\xff\xff\xff\xff\xff\xff\xff\xff\x01b\x012\x05\x00\x00\x00\x00\x00\x00\x00\x01c\x013\x00\x00\x00\x00\x00\x00\x00\x00")

func TestValkeyFile(t *testing.T) {
	got, err := lines(bytes.NewReader(valkeyFile), nil)
	if err != nil || len(got) != 2 || !strings.Contains(got[0], "slot import") || got[1] != `0 "h" hash @0 [a 1 b 2 c 3] [] [0 5 1]` {
		t.Errorf("got %q, %v", got, err)
	}
}

// TestFramesOfAllForms checks that a key's payload has exactly the bytes from the file.
func TestFramesOfAllForms(t *testing.T) {
	for name, body := range samples() {
		r, _ := NewReader(bytes.NewReader(fileOf(14, keyed("k", body))))
		rec, err := r.Next()
		if err != nil || rec.Kind != String && !bytes.Equal(rec.Value, Seal(body, 14)) || rec.Size != int64(len(rec.Value)) {
			t.Errorf("%s: %+v, %v", name, rec, err)
		}
		if _, err := r.Next(); err != io.EOF {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestKeyMetaInPayload(t *testing.T) {
	payload := Seal([]byte("\xf3\x01meta\x02\x05\x00\x00\x01v"), 13)
	rec, err := Inspect(payload)
	if err != nil || !slices.Equal(rec.Lost, []Loss{LostKeyMeta}) {
		t.Errorf("got %+v, %v", rec, err)
	}
	if got, err := Convert(payload, Redis70, false); err != nil || !bytes.Equal(got, StringPayload(nil, []byte("v"))) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestReaderErrors(t *testing.T) {
	flipped := fileOf(9, "\x00\x01k\x01v")
	flipped[13] = 'w'
	for file, want := range map[string]string{
		"":                                   "not an RDB file: it is empty",
		"REDIS":                              `not an RDB file: it contains only "REDIS"`,
		"\x1f\x8b\x08\x00\x00\x00\x00\x00a":  "unpack it with gunzip",
		"PK\x03\x04aaaaaaaa":                 "unpack it with unzip",
		"\xfd7zXZ\x00aaaaaa":                 "unpack it with unxz",
		string(make([]byte, 257)) + "ustar":  "unpack it with tar",
		"*2\r\n$6\r\nSELECT\r\n":             "looks like an append-only file",
		"requirepass secret\n":               "not an RDB file: it is text",
		"\x00\x01\x02\x03\x04\x05\x06\a\bx":  `it begins with "\x00\x01`,
		"REDIS0018\x25":                      "by a newer server: unknown value type 37 in RDB version 18",
		"VALKEY082\x18":                      "by a newer server: unknown value type 24 in RDB version 82",
		"REDIS0014\x1d":                      "invalid value type 29 for RDB version 14",
		"REDIS0015\x20\x01k\x05":             "unknown hash template 5",
		"REDIS0015\xf2\x00\x00\xf2\x00\x00":  "duplicate hash template 0",
		"REDIS0015\x1f\x01k\x01\x00":         "do not match the template",
		string(flipped):                      "at byte 23: RDB file checksum mismatch",
		"REDIS0009\xfe\x03\x00\x02k\n\x05v":  `at byte 17, in key "k\n" of database 3: RDB file is truncated`,
		"REDIS0009\x63":                      "at byte 10: RDB file is corrupt: invalid value type 99 for RDB version 9",
		"VALKEY080\x18":                      "invalid value type 24 for RDB version 80",
		"REDIS0012\xf3":                      "invalid value type 243 for RDB version 12",
		"REDIS0009\x00\x01k\xc3\x01\x05\x00": "cannot decompress string",
		"REDIS0008\x06\x01k" + moduleID:      "module type ReJSON-RL: its pre-4.0",
	} {
		if _, err := lines(strings.NewReader(file), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", file, err, want)
		}
	}
	clear(flipped[len(flipped)-8:])
	if _, err := lines(bytes.NewReader(flipped), nil); err != nil {
		t.Errorf("without a checksum: %v", err)
	}
	broken := errors.New("broken")
	if _, err := lines(io.MultiReader(bytes.NewReader(flipped[:12]), iotest.ErrReader(broken)), nil); !errors.Is(err, broken) {
		t.Errorf("the input's error became %v", err)
	}
}

// TestNoDamageGoesUnnoticed truncates a file at every offset and corrupts every byte.
func TestNoDamageGoesUnnoticed(t *testing.T) {
	file, whole := fileUpTo(versionRedis88)
	for n := headerSize; n < len(file); n++ {
		got, err := lines(bytes.NewReader(file[:n]), nil)
		if !errors.Is(err, ErrTruncated) || !slices.Equal(got, whole[:len(got)]) {
			t.Fatalf("cut at %d: %v after %q", n, err, got)
		}
		file[n] ^= 0x10
		if _, err := lines(bytes.NewReader(file), func(r *Reader) { r.SkipValues = true }); err == nil {
			t.Errorf("byte %d was changed", n)
		}
		file[n] ^= 0x10
	}
}

func TestValuesAboveTheLimit(t *testing.T) {
	long := strings.Repeat("x", 50)
	file := fileOf(9, "\x00\x01s\x32"+long, "\x01\x01l\x01\x32"+long, keyed("c", samples()["packed"]), "\x00\x01k\x28"+long[:40])
	got, err := lines(bufio.NewReaderSize(bytes.NewReader(file), 16), func(r *Reader) { r.MaxValue = 40 })
	const why = " (true): a value larger than 40 bytes"
	if want := []string{`foreign "s"` + why, `foreign "l"` + why, `foreign "c"` + why, `0 "k" string @0 ` + long[:40]}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
}

func smallKeys(n int) []byte {
	var b bytes.Buffer
	f := NewFile(&b, Oldest, false)
	for i := range n {
		key := Key{Name: fmt.Append(nil, "key:", i), Expires: int64(i % 2 * i)}
		if i%10 == 0 {
			f.Set(key, 2, slices.Values([][]byte{[]byte("1"), []byte("member")}))
		} else {
			f.String(key, fmt.Append(nil, "value:", i))
		}
	}
	_, _ = f.Close()
	return b.Bytes()
}

func readAll(file []byte, skip bool) (err error) {
	r, err := NewReader(bytes.NewReader(file))
	for err == nil {
		r.SkipValues = skip
		_, err = r.Next()
	}
	return err
}

func TestReaderMemory(t *testing.T) {
	const large = "\x80\x00\x80\x00\x00" // 8 MiB
	body := strings.Repeat("x", 8<<20)
	for name, c := range map[string]struct {
		file []byte
		skip bool
		want error
	}{
		"small keys":         {smallKeys(50_000), false, io.EOF},
		"skipped values":     {fileOf(9, "\x00\x01s"+large+body, "\x01\x01l\x01"+large+body), true, io.EOF},
		"a false length":     {fileOf(9, "\x00\x01s\x80\x10\x00\x00\x00"), false, ErrTruncated},
		"one of a key":       {fileOf(9, "\x00\x80\x10\x00\x00\x00"), false, ErrTruncated},
		"a false count":      {[]byte("REDIS0009\x01\x01l\x81\xff\xff\xff\xff\xff\xff\xff\xff"), false, ErrTruncated},
		"a false plain size": {fileOf(9, "\x00\x01s\xc3\x02\x80\x10\x00\x00\x00\x00a"), false, ErrDamaged},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := readAll(c.file, c.skip)
		runtime.ReadMemStats(&after)
		if got := after.TotalAlloc - before.TotalAlloc; got > 2*flushSize || !errors.Is(err, c.want) {
			t.Errorf("%s: %d bytes allocated, %v", name, got, err)
		}
	}
}

func BenchmarkReadMillionKeys(b *testing.B) {
	file := smallKeys(1_000_000)
	b.SetBytes(int64(len(file)))
	for b.Loop() {
		if err := readAll(file, false); err != io.EOF {
			b.Fatal(err)
		}
	}
}

// FuzzReader checks that reading never panics and that SkipValues finds the same keys and end.
func FuzzReader(f *testing.F) {
	file, _ := fileUpTo(versionRedis88)
	f.Add(file)
	f.Add(valkeyFile)
	all := samples()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		f.Add(fileOf(14, keyed("k", all[name])))
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		full, err := NewReader(bytes.NewReader(file))
		if err != nil {
			return
		}
		skipping, _ := NewReader(bufio.NewReaderSize(bytes.NewReader(file), 16))
		skipping.SkipValues = true
		for {
			a, err := full.Next()
			b, err2 := skipping.Next()
			if err != nil { // skipped compressed strings are not validated
				if err == io.EOF && err2 != io.EOF || strings.Contains(err.Error(), "\n") {
					t.Fatalf("%v, and %v", err, err2)
				}
				return
			}
			if err2 != nil || a.What != b.What || !bytes.Equal(a.Key, b.Key) || a.Size != b.Size || full.Offset() != skipping.Offset() {
				t.Fatalf("%+v, and %+v, %v", a, b, err2)
			}
		}
	})
}
