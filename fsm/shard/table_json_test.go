package shard

import (
	"encoding/json"
	"reflect"
	"testing"
)

var everyKindOfSpan = Table{
	{Range{0, 0}, Assignment{Group: Home}},
	{Range{1, 20}, Assignment{Group: "g-2", Epoch: 70, Pinned: true, Force: true}},
	{Range{21, 16383}, Assignment{Group: Home, Force: true}},
}

func TestEncodedTablesNeedNoReflection(t *testing.T) {
	if got, ok := parseTable(encode(everyKindOfSpan)); !ok || !reflect.DeepEqual(got, everyKindOfSpan) {
		t.Errorf("got %v, %v, want %v", got, ok, everyKindOfSpan)
	}
}

func FuzzTableDecodesAsByDefault(f *testing.F) {
	valid := encode(everyKindOfSpan)
	for i := range valid {
		f.Add(string(valid[:i]) + string(valid[i+1:]))
	}
	for _, text := range []string{
		string(valid), "null", "[]", "{}", `[{"Slots":{"First":-1,"Last":1e2},"Group":"a"}]`, `[{"Slots":{"First":0,"Last":1},"Group":"\u0061\""}]`,
		`[{"Slots":{"First":0,"Last":1},"Group":"a","Epoch":18446744073709551615}]`, `[{"Slots":{"First":0,"Last":99999999999999999999},"Group":""}]`,
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var got Table
		var want []Span
		err, wantErr := got.UnmarshalJSON([]byte(text)), json.Unmarshal([]byte(text), &want)
		if (err == nil) != (wantErr == nil) || !reflect.DeepEqual([]Span(got), want) {
			t.Errorf("%s: got %v, %v, want %v, %v", text, got, err, want, wantErr)
		}
	})
}
