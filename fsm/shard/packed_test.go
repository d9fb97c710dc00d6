package shard

import (
	"encoding/base64"
	"encoding/json"
	"reflect"
	"slices"
	"testing"
)

var packedSample = Table{
	{Range{0, 99}, Assignment{Group: Home, Epoch: 300}},
	{Range{100, 100}, Assignment{Group: "g2", Pinned: true}},
	{Range{200, 16383}, Assignment{Group: Home, Pinned: true, Force: true}},
}

// The bytes are stored in logs, so they must not change.
func TestPackedStep(t *testing.T) {
	step := Step{Op: Learn, Map: Map{Cluster: "id", Directory: Directory{Revision: 2, Plan: packedSample}, Owners: packedSample[1:2]}, Packed: true}
	args := step.Command().Args
	if got, want := string(args[2]), `{"Map":{"Cluster":"id","Revision":2,"Plan":"packed:AMYBrAIABGhvbWUCAAAFAmcyyAHu/AEAAw","Owners":"packed:yAEAAAECZzI"}}`; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got, err := ParseStep(args); err != nil || !reflect.DeepEqual(got.Map, step.Map) {
		t.Errorf("got %+v, %v; want %+v", got, err, step)
	}
	step = Step{Op: Open, Move: Move{ID: 1}}
	want := string(step.Command().Args[2])
	if step.Packed = true; string(step.Command().Args[2]) != want {
		t.Errorf("a step without a map is %s, want %s", step.Command().Args[2], want)
	}
}

// Whatever decodes must survive both encodings.
func FuzzPackedTable(f *testing.F) {
	sample, _ := PackedTable(packedSample).MarshalText()
	valid, _ := base64.RawStdEncoding.AppendDecode(nil, sample[len(packedPrefix):])
	for _, seed := range [][]byte{valid, valid[:7], {0, 0, 0, 4}, {0, 0, 0, 0, 1, 0xff}, nil} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		table, err := unpack(base64.RawStdEncoding.AppendEncode(nil, data))
		if err != nil {
			return
		}
		for _, form := range []any{table, PackedTable(table)} {
			var got Table
			if err := json.Unmarshal(encode(form), &got); err != nil || !slices.Equal(got, table) {
				t.Errorf("%s: got %v, %v; want %v", encode(form), got, err, table)
			}
		}
	})
}
