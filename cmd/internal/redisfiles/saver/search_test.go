package saver

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/rdb/indexes"
)

func TestSearchOf(t *testing.T) {
	for _, tt := range []struct {
		server           string
		loaded, asValkey bool
		want             indexes.Release
	}{
		{"", false, false, indexes.Search80},
		{"", false, true, indexes.None},
		{"redis 8.0.3", false, false, indexes.Search80},
		{"redis 8.4.0", false, false, indexes.Search82},
		{"redis 7.4.2", false, false, indexes.None},
		{"redis 7.4.2", true, false, indexes.Search210},
		{"redis 7.2.4 with search", false, false, indexes.Search28},
		{"redis 6.2.13 with search", false, false, indexes.Search26},
		{"valkey 9.0.0 with search", true, false, indexes.None},
	} {
		if got := searchOf(tt.server, targetsFor("", tt.server, tt.asValkey)[0], tt.loaded); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}
