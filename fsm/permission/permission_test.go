package permission

import (
	"reflect"
	"testing"

	"github.com/raftkv/raftkv/resp/spec"
)

// some uses every feature of the encoding.
var some = Permissions{User: "bob", Selectors: []Selector{
	{
		Commands: Commands{Except: true, List: []uint32{1, 1 << 31}, FirstArgs: []FirstArg{{7, "0"}, {8, ""}}},
		Keys:     []KeyPattern{{"a*", Reading}, {"", Reading | Writing}}, Channels: []string{"c*", "d"},
	},
	{AllKeys: true, AllChannels: true},
	{},
}}

func TestEncode(t *testing.T) {
	for _, r := range []*Permissions{nil, &some, {}, {User: "x"}} {
		if got := Decode(r.Encode()); !reflect.DeepEqual(got, r) {
			t.Errorf("got %+v, want %+v", got, r)
		}
	}
}

// Malformed or truncated input never grants extra permissions.
func TestDecodeBroken(t *testing.T) {
	get := spec.Command{Name: "GET", Keys: spec.OneKey(spec.RO | spec.Access)}
	if err := get.Resolve(); err != nil {
		t.Fatal(err)
	}
	whole := Permissions{User: "x", Selectors: []Selector{{Commands: Commands{List: []uint32{get.ID}}, Keys: []KeyPattern{{"a", Reading}}}}}
	form := whole.Encode()
	line := [][]byte{[]byte("GET"), []byte("a")}
	if d := Decode(form).Check(&get, line); d.Reason != Allowed {
		t.Fatalf("refused: %v", d.Reason)
	}
	for n := 1; n < len(form); n++ {
		if d := Decode(form[:n]).Check(&get, line); d.Reason == Allowed {
			t.Errorf("the first %d of %d bytes allow something", n, len(form))
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(some.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		r := Decode(b)
		if len(b) > 0 && r == nil {
			t.Fatal("malformed permissions allow everything")
		}
		if again := Decode(r.Encode()); !reflect.DeepEqual(again, r) {
			t.Errorf("got %+v, want %+v", again, r)
		}
	})
}
