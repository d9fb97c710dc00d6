package httpapi

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
)

// Long values are returned as JSON like short ones, and are stored unchanged.
func TestLongValues(t *testing.T) {
	n := &node{keys: make(map[string]string), maxValue: 64 << 20}
	url := start(t, n)
	random := make([]byte, 2*longValue+2)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	for name, value := range map[string]string{
		"text": strings.Repeat("ä<&>\"\\\n€𝄞\u2028 ", 200_000), "bytes": string(random),
		"a little longer": strings.Repeat("x", longValue+1), "short": strings.Repeat("x", longValue),
	} {
		key := "<" + name + ">"
		if res, body := call(t, "PUT", url+"/key/%3C"+strings.ReplaceAll(name, " ", "%20")+"%3E", value, "Content-Type: "+octetStream); res.StatusCode != 200 {
			t.Fatalf("%s: %d %s", name, res.StatusCode, body)
		}
		if n.keys[key] != value {
			t.Errorf("%s: another value was stored", name)
		}
		want := map[string]string{"key": key, "value": value}
		if name == "bytes" {
			want["value"], want["encoding"] = base64.StdEncoding.EncodeToString(random), "base64"
		}
		res, body := call(t, "GET", url+"/key/%3C"+strings.ReplaceAll(name, " ", "%20")+"%3E", "")
		var got map[string]string
		if err := json.Unmarshal([]byte(body), &got); err != nil || res.ContentLength != int64(len(body)+1) || len(got) != len(want) {
			t.Fatalf("%s: %d bytes of %d came, with %d fields: %v", name, len(body)+1, res.ContentLength, len(got), err)
		}
		for field, text := range want {
			if got[field] != text {
				t.Errorf("%s: another %s came back, of %d bytes", name, field, len(got[field]))
			}
		}
		if !strings.HasPrefix(body, `{"key":"<`) || !strings.HasSuffix(body, "\"}") {
			t.Errorf("%s: it is not written as short ones are", name)
		}
	}
}

// A body without a Content-Type that exceeds the JSON limit is the raw value, unless it looks like
// PUT's JSON.
func TestLongJSON(t *testing.T) {
	buffer := make([]byte, maxJSONBytes+20)
	for begin, want := range map[string]error{"x": nil, "": nil, " {\n \"value\" : \"": errLongJSON, `{"encoding":"`: errLongJSON, `{"name":"`: nil} {
		body := buffer[:len(begin)+maxJSONBytes]
		copy(body, begin+strings.Repeat("\xff", 1<<10))
		got, err := parseValue(autoDetect, body, false)
		if !errors.Is(err, want) || err == nil && len(got) != len(body) {
			t.Errorf("%q and 100 MB: %d bytes, %v", begin, len(got), err)
		}
	}
}
