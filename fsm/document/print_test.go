package document

import (
	"bytes"
	"strings"
	"testing"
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
