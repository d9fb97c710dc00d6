package system

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

func TestConfigRecord(t *testing.T) {
	record := ConfigRecord("a", ConfigChange{"x", "1", false}, ConfigChange{"y", "2", true})
	s, err := NewState("c", feature.ConfigEdits-1, []Member{{ID: "a"}, {ID: "b"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Apply(record.Args); err == nil || s.CheckSupported(record.Args) == nil {
		t.Error("the previous cluster version accepts a record")
	}
	const x, y = `{"Name":"x","Digest":"1"}`, `{"Name":"y","Digest":"2"}`
	const edits = `"Edits":[{"Name":"y","Digest":"2","Node":"a"}]}`
	for _, tt := range []struct {
		command entry.Command
		want    string // empty if the command fails
	}{
		{ClusterVersion(feature.ConfigEdits), "null"},
		{record, `{"Nodes":[{"ID":"a","Items":[` + x + "," + y + `]}],` + edits},
		{ConfigRecord("c"), ""},
		{ConfigRecord("b", ConfigChange{"y", "1", false}, ConfigChange{"x", "1", false}), ""},
		{ConfigRecord("b", ConfigChange{"\xff", "1", false}), ""},
		{ConfigRecord("b"), `{"Nodes":[{"ID":"a","Items":[` + x + "," + y + `]},{"ID":"b"}],` + edits},
		{ConfigRecord("a", ConfigChange{"y", "", true}), `{"Nodes":[{"ID":"a","Items":[` + x + `]},{"ID":"b"}],` + edits},
		{MemberLeft("a"), `{"Nodes":[{"ID":"b"}],` + edits},
	} {
		before := string(s.Configs().Encode())
		next, err := s.Apply(tt.command.Args)
		if got := string(next.Configs().Encode()); (err != nil) != (tt.want == "") || err == nil && got != tt.want {
			t.Fatalf("%q: got %s, %v; want %s", tt.command.Args, got, err, tt.want)
		}
		if got := string(s.Configs().Encode()); got != before {
			t.Fatalf("%q changed the earlier state to %s", tt.command.Args, got)
		}
		s = next
	}
	if c, err := DecodeConfigs(s.Configs().Encode()); err != nil || string(c.Encode()) != string(s.Configs().Encode()) {
		t.Errorf("decoded %+v, %v", c, err)
	}
}
