package httpapi

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"unicode/utf8"
)

// longValue is the size above which a value is JSON-encoded in chunks, to avoid copying all of it
// at once. It is a multiple of 3 so that base64 chunks need no padding and can be concatenated.
const longValue = 24 << 10

// writeLong streams a key and its large value as JSON.
func writeLong(w http.ResponseWriter, key keyName, value []byte) {
	before := jsonLine(key)
	before = append(before[:len(before)-len("}\n")], `,"value":"`...)
	each, after := eachTextChunk, "\"}\n"
	if !utf8.Valid(value) {
		each, after = eachBase64Chunk, "\",\"encoding\":\"base64\"}\n"
	}
	size := len(before) + len(after)
	each(value, func(part []byte) bool {
		size += len(part)
		return true
	})
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("Content-Length", fmt.Sprint(size))
	h.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(http.StatusOK)
	_, _ = w.Write(before) // the next write reports any error
	each(value, func(part []byte) bool {
		_, err := w.Write(part)
		return err == nil
	})
	_, _ = w.Write([]byte(after))
}

// eachTextChunk JSON-escapes value in chunks and calls fn for each, until fn returns false.
func eachTextChunk(value []byte, fn func(part []byte) bool) {
	for more := true; more && len(value) > 0; {
		n := min(len(value), longValue)
		for n < len(value) && !utf8.RuneStart(value[n]) {
			n--
		}
		quoted := jsonLine(string(value[:n]))
		more = fn(quoted[1 : len(quoted)-len("\"\n")])
		value = value[n:]
	}
}

// eachBase64Chunk is like eachTextChunk but encodes as base64.
func eachBase64Chunk(value []byte, fn func(part []byte) bool) {
	coded := make([]byte, 0, base64.StdEncoding.EncodedLen(longValue))
	for more := true; more && len(value) > 0; {
		n := min(len(value), longValue)
		more = fn(base64.StdEncoding.AppendEncode(coded, value[:n]))
		value = value[n:]
	}
}
