package userdata

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/resp"
)

func TestHide(t *testing.T) {
	for _, tt := range []struct{ text, want string }{ // an empty want means no change
		{`SET "session:1" and 2 more, DEL "b"...`, `SET (hidden) and 2 more, DEL (hidden)...`},
		{`at byte 9, in key "a\" node " of database 0`, `at byte 9, in key (hidden) of database 0`},
		{`cannot run ["SET" "k"]`, `cannot run [(hidden) (hidden)]`},
		{`a new kind of thing "x", not "y"`, `a new kind of thing (hidden), not (hidden)`},
		{`invalid "x"`, `invalid (hidden)`},
		{`the index "books" lacks "k"`, `the index "books" lacks (hidden)`},
		{`the prefix "trunca`, `the prefix (hidden)`},
		{string(resp.UnknownCommand([][]byte{[]byte("SET"), []byte("it's"), []byte("v")})), `ERR unknown command 'SET', with args beginning with: (hidden)`},
		{`import failed: NOGROUP No such key 'k' or consumer group 'g'`, `import failed: NOGROUP No such key (hidden)`},
		{`ERR this node's disk is full`, ""},
		{`data dir /d belongs to node "a", not "b"`, ""},
		{`data dir /d contains "dump.rdb" but no identity.json`, ""},
		{`HTTP status 403: "AccessDenied"`, ""},
		{`Put "https://s3.example/b": EOF`, ""},
		{`run CONFIG SET requirepass ""`, ""},
	} {
		if tt.want == "" {
			tt.want = tt.text
		}
		if got := Hide(tt.text); got != tt.want {
			t.Errorf("got %s, want %s", got, tt.want)
		}
	}
}

func FuzzHide(f *testing.F) {
	for _, key := range []string{"k", `node "`, "\\", "\xff\n"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		key += "!" // an empty key is shown
		if got, want := Hide(fmt.Sprintf("the key %q, then %+q", key, key)), "the key (hidden), then (hidden)"; got != want {
			t.Errorf("%q: got %s", key, got)
		}
	})
}
