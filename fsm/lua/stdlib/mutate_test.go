//go:build integration

package stdlib

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/tests/support/realredis"
)

// formatScripts decode each argument, re-encode it in both formats and return the results. They
// skip table keys, which Redis orders by address.
var formatScripts = map[string]string{
	"JSON": `local function try(x) local v = cjson.decode(x) return v, cmsgpack.pack(v), cjson.encode(v) end `,
	"MessagePack": `local function stable(v) if type(v) == 'table' then for k, x in pairs(v) do if type(k) == 'table' or not stable(x) then return false end end end return true end ` +
		`local function try(x) local n, v = cmsgpack.unpack_one(x) if not stable(v) then return n end return n, v, cmsgpack.pack(v), cjson.encode(v) end `,
	"struct": `local function try(x) local f, d = x:match('^(.-)|(.*)$') return struct.unpack(f, d) end `,
	"pack":   `local function try(x) local f, d = x:match('^(.-)|(.*)$') return struct.size(f), struct.pack(f, cmsgpack.unpack(d)) end `,
}

// TestRandomFormats compares the libraries with a real Redis on valid and nearly valid random
// input.
func TestRandomFormats(t *testing.T) {
	redis := realredis.Followed.Run(t).Client(t)
	for name, generate := range map[string]func(*rand.Rand) []byte{
		"JSON": func(r *rand.Rand) []byte { return mutate(r, randomJSON(r, nil, 4)) },
		"MessagePack": func(r *rand.Rand) []byte {
			// Avoid nil, which would hide a table key that still affects the order.
			return bytes.ReplaceAll(mutate(r, randomMessagePack(r, nil, 4)), []byte{0xc0}, []byte{0xc2})
		},
		"struct": func(r *rand.Rand) []byte { return append(append(randomLayout(r), '|'), randomBytes(r, r.IntN(60))...) },
		"pack": func(r *rand.Rand) []byte {
			b := append(randomLayout(r), '|')
			for range r.IntN(8) {
				b = randomMessagePack(r, b, 0)
			}
			return b
		},
	} {
		source := formatScripts[name] + prelude +
			`local out = {} for i, x in ipairs(ARGV) do out[i] = table.concat(list(pcall(try, x)), ' ') end return unpack(out)` + coda
		for seed := range uint64(20) {
			r := rand.New(rand.NewPCG(seed, 0))
			command := [][]byte{[]byte("EVAL"), []byte(source), []byte("0")}
			for range 200 {
				command = append(command, generate(r))
			}
			reply, err := redis.Do(command)
			if err != nil {
				t.Fatal(err)
			}
			got, want := runScript(t, source, command[3:]), replyTexts(t, reply)
			if len(got) != len(want) {
				t.Fatalf("%s, seed %d: %.300q, want %.300q", name, seed, got, want)
			}
			for i := range got {
				if got[i] != want[i] {
					t.Errorf("%s of %q\n got %q\nwant %q", name, command[3+i], got[i], want[i])
				}
			}
		}
	}
}

// mutate changes a few bytes of some inputs.
func mutate(r *rand.Rand, b []byte) []byte {
	for len(b) > 0 && r.IntN(3) == 0 {
		at := r.IntN(len(b))
		switch r.IntN(4) {
		case 0:
			b = slices.Delete(b, at, at+1)
		case 1:
			b = slices.Insert(b, at, b[r.IntN(len(b))])
		case 2:
			b[at] = byte(r.IntN(256))
		case 3:
			b = b[:at]
		}
	}
	return b
}

func randomBytes(r *rand.Rand, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(r.IntN(256) * r.IntN(2))
	}
	return b
}

func oddNumber(r *rand.Rand) float64 {
	switch r.IntN(5) {
	case 0:
		return float64(r.IntN(300) - 150)
	case 1:
		return math.Ldexp(1, r.IntN(70)) * float64(1-2*r.IntN(2))
	case 2:
		return math.Ldexp(1, r.IntN(66)) - 1
	case 3:
		return float64(r.IntN(100000)) / 1000
	}
	return math.Float64frombits(r.Uint64() &^ (1 << 62)) // below 2, and never NaN
}

func randomJSON(r *rand.Rand, b []byte, depth int) []byte {
	kinds := 6
	if depth == 0 {
		kinds = 4
	}
	switch r.IntN(kinds) {
	case 0:
		return strconv.AppendFloat(b, oddNumber(r), "gfe"[r.IntN(3)], -1, 64)
	case 1:
		return append(b, pick(r, "true", "false", "null", "0x1F", "-0", "inf", "01", "1e5", " 7 ", "1.", "-.5")...)
	case 2, 3:
		b = append(b, '"')
		for range r.IntN(5) {
			b = append(b, pick(r, "a", "key", "é", "\\n", "\\\"", "\\u00e9", "\\ud83d\\ude00", "\\u0000", "/", "\\/", "\x7f", "\t")...)
		}
		return append(b, '"')
	case 4:
		b = append(b, '[')
		for i := range r.IntN(5) {
			if i > 0 {
				b = append(b, ',')
			}
			b = randomJSON(r, b, depth-1)
		}
		return append(b, ']')
	}
	b = append(b, '{')
	for i := range r.IntN(9) {
		if i > 0 {
			b = append(b, ',')
		}
		b = randomJSON(r, append(fmt.Appendf(b, `"k%d"`, r.IntN(30)), ':'), depth-1)
	}
	return append(b, '}')
}

func randomMessagePack(r *rand.Rand, b []byte, depth int) []byte {
	kinds := 8
	if depth == 0 {
		kinds = 6
	}
	switch kind := r.IntN(kinds); kind {
	case 0:
		return append(b, byte(r.IntN(128)-32*r.IntN(2)))
	case 1:
		return binary.BigEndian.AppendUint64(append(b, 0xcb), math.Float64bits(oddNumber(r)))
	case 2:
		code := 0xcc + r.IntN(8)
		return append(append(b, byte(code)), randomBytes(r, 1<<(code&3))...)
	case 3:
		return append(b, pick(r, "\xc0", "\xc2", "\xc3", "\x90", "\x80", "\xa0", "\xd9\x02ab", "\xda\x00\x01x")...)
	case 4, 5:
		text := pick(r, "a", "id", "name", "key1", "12", "0x10", "")
		return append(append(b, 0xa0|byte(len(text))), text...)
	default:
		n := r.IntN(7)
		b = append(b, 0x90-byte(0x10*(kind-6))|byte(n))
		for range n * (kind - 5) {
			b = randomMessagePack(r, b, depth-1)
		}
		return b
	}
}

func randomLayout(r *rand.Rand) (b []byte) {
	for range r.IntN(8) {
		b = append(b, pick(r, "b", "B", "h", "H", "i", "I", "l", "L", "T", "f", "d", "s", "x", "c0", "c", "c3", "i3", "I7", "i8", "i11", "i16", "<", ">", "!", "!4", "!2", " ", "!3", "z")...)
	}
	return b
}
