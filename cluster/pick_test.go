package cluster

import (
	"reflect"
	"testing"
)

func TestFittest(t *testing.T) {
	right, short, wrong := progress{Last: 5}, progress{Last: 9, Short: true}, progress{Last: 9, Diverged: true}
	tests := []struct {
		name   string
		voters map[string]progress
		want   string
	}{
		{"nobody", nil, ""},
		{"only a diverged one", map[string]progress{"n1": wrong}, ""},
		{"space before length", map[string]progress{"n1": short, "n2": right, "n3": wrong}, "n2"},
		{"length", map[string]progress{"n1": right, "n2": {Last: 6}}, "n2"},
		{"none with space", map[string]progress{"n1": short, "n2": {Last: 8, Short: true}}, "n1"},
	}
	for _, tt := range tests {
		for range 20 { // the order of a map is random
			if got, p := pickSuccessor(tt.voters); got != tt.want || !reflect.DeepEqual(p, tt.voters[tt.want]) {
				t.Fatalf("%s: %q, %+v; want %q", tt.name, got, p, tt.want)
			}
		}
	}
}
