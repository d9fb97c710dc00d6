package httpapi

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
)

func TestFormsOfIdempotencyKeys(t *testing.T) {
	for header, want := range map[string]string{
		`"a b"`: "a b", `a-b`: "a-b", `"a\"\\"`: `a"\`, strings.Repeat("x", 255): strings.Repeat("x", 255),
		``: "", `""`: "", `"a`: "", `"a"b`: "", `"a\b"`: "", `"a\`: "", `"ä"`: "", "a\tb": "", strings.Repeat("x", 256): "",
	} {
		got, ok := idempotencyKeyOf(&http.Request{Method: "PUT", Header: http.Header{idempotencyKey: {header}}})
		if ok != (want != "") || ok && got != want {
			t.Errorf("%s: got %q, %v", header, got, ok)
		}
	}
	if _, ok := idempotencyKeyOf(&http.Request{Method: "PUT", Header: http.Header{idempotencyKey: {"a", "b"}}}); ok {
		t.Error("two keys are taken")
	}
}

// An idempotency key is never ignored: if it cannot be honored, the request fails.
func TestIdempotencyKeyRefused(t *testing.T) {
	for status, refusal := range map[int]resp.Error{
		501: resp.UnknownCommand([][]byte{[]byte(resp.Idempotent)}), 503: resp.ErrTooManyIdempotencyKeys,
	} {
		url := start(t, &node{answer: func([][]byte) ([]byte, error) { return fmt.Appendf(nil, "-%s\r\n", refusal), nil }})
		expect(t, "DELETE", url+"/key/k", "", status, `{"error":…`, "Idempotency-Key: a")
		expect(t, "DELETE", url+"/key/k", "", 400, `{"error":…`, `Idempotency-Key: "`)
	}
}
