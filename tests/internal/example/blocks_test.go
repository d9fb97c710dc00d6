package example

import (
	"slices"
	"strings"
	"testing"
)

var testPorts = Ports{RESP: 20000, HTTP: 21000, Raft: 22000}

func TestBlockMarks(t *testing.T) {
	for _, tt := range []struct {
		page string
		want string // in the script, or in the error
	}{
		{"```\nredis-cli PING\n```\n", "\nredis-cli PING\n"},
		{"```sh\nredis-cli PING\n```\n", "\nredis-cli PING\n"},
		{"```python\nprint(1)\n```\n", "line 2: a block of \"python\" marked \"\" is neither run nor marked"},
		{"<!-- not run: -->\n```\nls\n```\n", "neither run nor marked"},
		{"<!-- background -->\n\n```\nserver\n```\n", "\nserver\n"}, // the mark is not directly above the block
		{"<!-- background -->\n```\nserver\n```\n", "{\nserver\n} > server0.log 2>&1 &\n"},
		{"<!-- first: stop a -->\n```\nls\n```\n", "\nstop a\nls\n"},
		{"```\ncurl http://example.com/\n```\n", "example.com is not this machine"},
		{"```\nredis-cli -h 192.168.0.1 PING\n```\n", "192.168.0.1 is not this machine"},
		{"```\nls\n", "the block has no end"},
	} {
		blocks, err := Blocks(tt.page)
		script := ""
		if err == nil {
			script, err = testPorts.Script(blocks)
		}
		if err != nil {
			script = err.Error()
		}
		if !strings.Contains(script, tt.want) {
			t.Errorf("%q: %q, want %q", tt.page, script, tt.want)
		}
	}
	if script, err := testPorts.Script([]Block{{Mark: "not run: it is long", Text: "long\n"}}); err != nil || strings.Contains(script, "long") {
		t.Errorf("%q, %v", script, err)
	}
}

func TestMove(t *testing.T) {
	for text, want := range map[string]string{
		"redis-cli -p 6380 GET k":                 "redis-cli -p 20001 GET k",
		"curl localhost:8082/key/8080x":           "curl localhost:21002/key/8080x",
		"--join 10.0.0.1:8000,10.0.0.3:8000":      "--join 127.0.0.1:22000,127.0.0.1:22002",
		"resp-addr: 10.0.0.$n:6379":               "resp-addr: 127.0.0.1:$((20000 + n - 1))",
		"redis-cli -h 10.0.0.2 PING":              "redis-cli -h 127.0.0.1 -p 20001 PING",
		"--host 10.0.0.1,localhost --timeout 800": "--host 127.0.0.1,localhost --timeout 800",
	} {
		if got := testPorts.Move(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}

func TestPrints(t *testing.T) {
	b := Block{Text: "redis-cli GET k   # \"v\"\ncurl -d '{\"a\": \"b\"}' x # an answer\nfmt.Println(1) // prints \"1\"\n"}
	if got := b.Prints(); !slices.Equal(got, []string{"v", "1"}) {
		t.Errorf("%q", got)
	}
}
