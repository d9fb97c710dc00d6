package document

import (
	"bytes"
	"math"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/workmem"
)

// The chunks of a large document are short, and add up to its text.
func TestEachChunk(t *testing.T) {
	text := `{"list":[` + strings.Repeat(`{"a":1.5,"b":"text"},`, 100_000) + `null],"long":"` + strings.Repeat(`a\n`, 1<<20) + `"}`
	parsed, err := Parse([]byte(text), nil)
	if err != nil {
		t.Fatal(err)
	}
	var got []byte
	parsed.EachChunk(func(chunk []byte) {
		if got = append(got, chunk...); len(chunk) > 512<<10 {
			t.Errorf("a chunk has %d bytes", len(chunk))
		}
	})
	if !bytes.Equal(got, []byte(text)) {
		t.Errorf("got %d bytes that differ from the %d of the text", len(got), len(text))
	}
}

// largestClaim is a workmem.Heap that grants everything.
type largestClaim struct{ bytes int64 }

func (h *largestClaim) Claim(n int64) bool   { h.bytes = max(h.bytes, n); return true }
func (h *largestClaim) Unclaim(int64)        {}
func (h *largestClaim) Overdraws(int64) bool { return false }
func (h *largestClaim) Pace()                {}

// The old and the new buffer exist together, so claiming their difference could exhaust a node.
func TestPrinterClaimsWholeBuffers(t *testing.T) {
	for name, c := range map[string]struct {
		text   string
		format Format
	}{
		"indented": {"[" + strings.Repeat("1,", 200) + "1]", Format{Indent: make([]byte, 100_000)}},
		"escaped":  {`"` + strings.Repeat(`\u0001`, 2_000_000) + `"`, Format{}},
	} {
		heap := &largestClaim{}
		p := Printer{Format: c.format, Meter: &WorkMeter{MaxSteps: math.MaxInt, Memory: &workmem.Meter{Heap: heap}}}
		p.Value(mustParse(t, c.text))
		if text, ok := p.Text(); !ok || int64(cap(text)) > heap.bytes+workmem.Ordinary {
			t.Errorf("%s: got a buffer of %d bytes and ok = %v, but the largest claim is %d", name, cap(text), ok, heap.bytes)
		}
	}
}

// Strings are read in words, so the result must not depend on where an escape is, or on what follows the string.
func TestEscapeAtEveryOffset(t *testing.T) {
	for _, middle := range []string{"", "é", `\"`, `\\`, `\n`, `\u0000`, `\u001f`} {
		for n := range 18 * 18 {
			s := `"` + strings.Repeat("a", n/18) + middle + strings.Repeat(" ", n%18) + `"`
			for _, want := range []string{s, "[" + s + "]", "{" + s + ":[" + s + `,[],{},-1,"\"\"\"\"\"\"\"\""]}`} {
				if got := string(mustParse(t, want).AppendJSON(nil)); got != want {
					t.Fatalf("got %s, want %s", got, want)
				}
			}
		}
	}
}
