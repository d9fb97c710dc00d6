package clients

import (
	"bytes"
	"fmt"
	"testing"
	"time"
)

var testClients = []Attributes{
	{ID: 1, Type: "NORMAL", Addr: "10.0.0.1:1", LocalAddr: "h:1", IP: "10.0.0.1", User: "default", Flags: "N"},
	{ID: 2, Type: "PUBSUB", Addr: "10.0.0.1:2", LocalAddr: "h:2", IP: "10.0.0.1", User: "ann", Name: "worker", Flags: "Pe", DB: 3, Age: time.Minute},
	{ID: 3, Type: "NORMAL", Addr: "10.0.0.11:3", LocalAddr: "h:1", IP: "10.0.0.11", User: "ann", LibName: "lib", LibVer: "2", Flags: "e", Capa: "r", Idle: time.Minute},
}

// selected returns the IDs of the test clients that options select, or the error.
func selected(options []byte, kill bool) string {
	p := Parser{Kill: kill, Caller: 1, Databases: 16, UserExists: func(name string) bool { return name == "ann" }}
	f, err := p.Parse(bytes.Fields(options))
	if err != nil {
		return err.Error()
	}
	ids := ""
	for _, c := range testClients {
		if f.Matcher()(c) {
			ids += fmt.Sprint(c.ID)
		}
	}
	return ids
}

// Error texts are those of Redis 8.8, or of Valkey 9.1 for options that Redis lacks.
var filterTests = []struct {
	options string
	kill    bool
	want    string
}{
	{"", false, "123"},
	{"type normal", false, "13"},
	{"type normal", true, "3"},
	{"type normal skipme no", true, "13"},
	{"skipme yes", false, "23"},
	{"type normal type pubsub", false, "2"},
	{"type primary", false, ""},
	{"not-type normal", false, "2"},
	{"id 1 3 99 user ann", false, "3"},
	{"id 2 3", true, "23"},
	{"id 2 id 3", true, "3"},
	{"id 0", false, ""},
	{"not-id 1 2", false, "3"},
	{"not-user ann", false, "1"},
	{"addr 10.0.0.1:2", false, "2"},
	{"laddr h:1 not-addr 10.0.0.1:1", false, "3"},
	{"not-laddr h:1", false, "2"},
	{"ip 10.0.0.1", false, "12"},
	{"not-ip 10.0.0.1", false, "3"},
	{"name worker", false, "2"},
	{"not-name worker", false, "13"},
	{"lib-name lib lib-ver 2", false, "3"},
	{"not-lib-name lib not-lib-ver 1", false, "12"},
	{"flags e", false, "23"},
	{"flags eP", false, "2"},
	{"flags N", false, "1"},
	{"not-flags eP", false, "13"},
	{"capa r", false, "3"},
	{"not-capa r", false, "12"},
	{"db 3", false, "2"},
	{"not-db 3", false, "13"},
	{"maxage 60", false, "2"},
	{"maxage 9223372036854775807", false, ""},
	{"idle 60", false, "3"},

	{"name", false, "ERR syntax error"},
	{"foo bar", false, "ERR syntax error"},
	{"not-idle 1", false, "ERR syntax error"},
	{"skipme x", false, "ERR syntax error"},
	{"id x", false, "ERR Invalid client ID"},
	{"id 1 x y", false, "ERR Invalid client ID"},
	{"id x", true, "ERR client-id should be greater than 0"},
	{"id 0", true, "ERR client-id should be greater than 0"},
	{"id 1 x y", true, "ERR syntax error"},
	{"not-id x", false, "ERR syntax error"},
	{"not-id 0", false, "ERR client-id should be greater than 0"},
	{"not-type x", false, "ERR Unknown client type 'x'"},
	{"not-user x", false, "ERR No such user 'x'"},
	{"idle 0", false, "ERR idle should be greater than 0"},
	{"maxage x", false, "ERR maxage is not an integer or out of range"},
	{"flags NQe", false, "ERR Unknown flags found in the provided filter: NQe"},
	{"not-flags Q", false, "ERR Unknown flags found in the NOT-FLAGS filter: Q"},
	{"capa x", false, "ERR Unknown capa found in the provided filter: x"},
	{"db x", false, "ERR DB is not an integer or out of range"},
	{"not-db 16", false, "ERR NOT-DB number should be between 0 and 15"},
}

func TestFilter(t *testing.T) {
	for _, tt := range filterTests {
		if got := selected([]byte(tt.options), tt.kill); got != tt.want {
			t.Errorf("%q (kill %v): got %q, want %q", tt.options, tt.kill, got, tt.want)
		}
	}
}

// A newer node may send a condition that this binary cannot test. It must not kill everyone.
func TestUnknownConditionMatchesNobody(t *testing.T) {
	unknown := map[string]string{"FUTURE": "x"}
	for _, f := range []Filter{{Is: unknown}, {IsNot: unknown}} {
		if f.Matcher()(testClients[0]) {
			t.Errorf("%+v matches", f)
		}
	}
}

func FuzzFilter(f *testing.F) {
	for _, tt := range filterTests {
		f.Add([]byte(tt.options))
	}
	f.Fuzz(func(t *testing.T, options []byte) {
		if got := selected(append(options, " skipme yes"...), true); got != "" && got[0] == '1' {
			t.Errorf("%q selects the caller", options)
		}
	})
}
