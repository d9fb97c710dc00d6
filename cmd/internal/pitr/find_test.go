package pitr

import (
	"testing"

	"github.com/raftkv/raftkv/server/backup/archive"
	"github.com/raftkv/raftkv/server/backup/store"
)

func TestChooseAfterRecovery(t *testing.T) {
	for _, tt := range []struct {
		name                          string
		oldThrough, recovered, newDue int64
		want                          string // "" if the operator must choose
	}{
		{"the old cluster was lost", 100, 150, 200, "new"},
		{"the old cluster runs beside a rehearsal", 180, 150, 200, ""},
		{"the old cluster ran on after a promotion", 180, 0, 200, "new"},
		{"the old cluster outlived a rehearsal", 300, 150, 200, ""},
		{"an older binary wrote the head", 300, 0, 0, "new"},
	} {
		s := store.Dir{Path: t.TempDir()}
		var all []*archive.Listing
		for _, h := range []archive.Head{
			{Cluster: "old", Through: tt.oldThrough},
			{Cluster: "new", Due: tt.newDue, History: archive.History{Replaces: []string{"old"}, Recovered: tt.recovered}},
		} {
			if err := h.Write(t.Context(), s); err != nil {
				t.Fatal(err)
			}
			all = append(all, &archive.Listing{Store: s, Cluster: h.Cluster})
		}
		got := ""
		c, err := choose(t.Context(), all, archive.Target{})
		if err == nil {
			got = c.Cluster
		}
		if got != tt.want {
			t.Errorf("%s: got %q (%v), want %q", tt.name, got, err, tt.want)
		}
	}
}
