package shard

import (
	"testing"

	"github.com/raftkv/raftkv/resp"
)

func TestCoverOnce(t *testing.T) {
	const last = resp.Slots - 1
	for name, tt := range map[string]struct {
		ranges []Range
		want   bool
	}{
		"one range":         {[]Range{All()}, true},
		"unsorted":          {[]Range{{10, last}, {0, 9}}, true},
		"no range":          {nil, false},
		"gap":               {[]Range{{11, last}, {0, 9}}, false},
		"overlap":           {[]Range{{9, last}, {0, 9}}, false},
		"gap and overlap":   {[]Range{{9, last - 1}, {0, 9}}, false},
		"the end is absent": {[]Range{{0, 9}}, false},
	} {
		if got := CoverOnce(tt.ranges); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
