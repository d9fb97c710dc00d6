package upstash

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/session"
)

// canned emits fixed replies, whatever the commands are.
type canned []string

func (c canned) Run(_ context.Context, b session.LocalBatch) error {
	for _, replies := range c {
		if err := b.Emit([]byte(replies), false); err != nil {
			return err
		}
	}
	return nil
}

func TestResponses(t *testing.T) {
	const one, three = `["X"]`, `[["X"],["X"],["X"]]`
	lost := `{"error":"` + string(errNoReply) + `"}`
	for _, tt := range []struct {
		path, body, encoding string
		replies              canned
		status               int
		want                 string
	}{
		{"/", one, "", canned{"*5\r\n:-1\r\n$-1\r\n*-1\r\n*1\r\n-ERR x\r\n$6\r\n\"\\\r\n\xff<\r\n"}, 200, `{"result":[-1,null,null,[{"error":"ERR x"}],"\"\\\u000d\u000a\ufffd<"]}`},
		{"/", one, "base64", canned{"+OK\r\n"}, 200, `{"result":"OK"}`},
		{"/", one, "base64", canned{"+PONG\r\n"}, 200, `{"result":"UE9ORw=="}`},
		{"/", one, "base64", canned{"*2\r\n+OK\r\n$0\r\n\r\n"}, 200, `{"result":["T0s=",""]}`},
		{"/", one, "base64", canned{"$999\r\n" + strings.Repeat("abc", 333) + "\r\n"}, 200, `{"result":"` + strings.Repeat("YWJj", 333) + `"}`},
		{"/", one, "base64", canned{"-WRONGTYPE x\r\n"}, 400, `{"error":"WRONGTYPE x"}`},
		{"/", one, "", canned{"-UNKNOWN x\r\n"}, 500, `{"error":"UNKNOWN x"}`},
		{"/", one, "", canned{"-CLUSTERDOWN x\r\n"}, 503, `{"error":"CLUSTERDOWN x"}`},
		{"/", one, "", canned{""}, 500, lost},
		{"/", one, "hex", nil, 400, `{"error":"ERR Upstash-Encoding must be base64"}`},
		{"/pipeline", three, "", canned{"-UNKNOWN x\r\n:1\r\n", "+OK\r\n"}, 200, `[{"error":"UNKNOWN x"},{"result":1},{"result":"OK"}]`},
		{"/pipeline", three, "", canned{":1\r\n"}, 200, `[{"result":1},` + lost + "," + lost + "]"},
		{"/multi-exec", three, "base64", canned{"*3\r\n+OK\r\n-ERR x\r\n*0\r\n"}, 200, `[{"result":"OK"},{"error":"ERR x"},{"result":[]}]`},
		{"/multi-exec", three, "", canned{"-" + execAbortPrefix + "OOM x\r\n"}, 507, `{"error":"` + execAbortPrefix + `OOM x"}`},
		{"/multi-exec", three, "", canned{"-MISCONF x\r\n"}, 507, `{"error":"MISCONF x"}`},
		{"/", "", "", nil, 400, `{"error":"ERR the body is not valid JSON"}`},
		{"/", `"GET"`, "", nil, 400, `{"error":"ERR the body is not a JSON array"}`},
		{"/pipeline", " [ ] ", "", nil, 400, `{"error":"ERR the body has no commands"}`},
		{"/multi-exec", `[["X"],"X"]`, "", nil, 400, `{"error":"ERR the body is not an array of commands, which are arrays"}`},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", tt.path, nil)
		r.Header.Set("Upstash-Encoding", tt.encoding)
		if Serve(w, Request{Request: r, Body: []byte(tt.body)}, tt.replies); w.Code != tt.status || w.Body.String() != tt.want {
			t.Errorf("%s %q: got %d %s, want %d %s", tt.path, tt.replies, w.Code, w.Body, tt.status, tt.want)
		}
	}
}

// FuzzParse compares the arguments with those that encoding/json finds, and encodes them again.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		` [ ["SET" , "k\"]\\" , -1.50e+3,true ] , ["\u00e9\ud83d\ude00\ud83d\u0041\udc00\/\b\f\n\r\t\u0000é"],[],[null],["a",{"b":["]"]}],[1]]`, `[[`, `[1]`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		commands, count, err := parse(bytes.Clone(body), true)
		if err != nil {
			return
		}
		var want [][]json.RawMessage
		if err := json.Unmarshal(body, &want); err != nil || len(want) != count {
			t.Fatalf("got %d commands, want %d, %v", count, len(want), err)
		}
		for args, err := range commands {
			valid := len(want[0]) > 0
			for i, raw := range want[0] {
				text := string(raw)
				_ = json.Unmarshal(raw, &text) // only a string changes the text
				if valid = valid && !strings.ContainsRune("[{n", rune(raw[0])); err == nil && (string(args[i]) != text || requoted(args[i]) != text) {
					t.Errorf("got %q, want %q", args[i], text)
				}
			}
			if valid != (err == nil) || valid && len(args) != len(want[0]) {
				t.Errorf("%s: got %q, %v", want[0], args, err)
			}
			want = want[1:]
		}
	})
}

func requoted(s []byte) (text string) {
	var out bytes.Buffer
	e := encoder{Writer: bufio.NewWriter(&out)}
	e.quote(s)
	if err := e.Flush(); err != nil || json.Unmarshal(out.Bytes(), &text) != nil {
		return "invalid: " + out.String()
	}
	return text
}

func TestArgumentsAreReserved(t *testing.T) {
	command := `["DEL"` + strings.Repeat(",1", 99_999) + "]"
	list := " [" + strings.Repeat(command+",", 4) + command + "]"
	for _, tt := range []struct {
		path, body string
		want       int
	}{{pathCommand, command, 100_000}, {pathTransaction, list, 500_000}, {pathPipeline, list, 100_000 + 1<<20/6}} {
		w, got := httptest.NewRecorder(), 0
		refuse := func(n int) error {
			got = n
			return errors.New("busy")
		}
		Serve(w, Request{Request: httptest.NewRequest("POST", tt.path, nil), Body: []byte(tt.body), ReserveArgs: refuse}, nil)
		if got != tt.want || w.Code != 503 || !strings.Contains(w.Body.String(), "TRYAGAIN busy") {
			t.Errorf("%s: got %d arguments and %d %s, want %d and TRYAGAIN", tt.path, got, w.Code, w.Body, tt.want)
		}
	}
}
