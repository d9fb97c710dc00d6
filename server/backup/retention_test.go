package backup

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestSmallBackupsDoNotDisplaceLargeOnes(t *testing.T) {
	names := expand("0700-a", "0800-a", "0900-a", "1000-a", "1100-a", "1200-a")
	for _, tt := range []struct {
		name    string
		sizes   []int
		keepFor time.Duration
		want    string
	}{
		{"steady", []int{900, 1000, 900, 800, 700, 600}, 24 * time.Hour, "1100-a 1200-a"},
		{"flushed", []int{9000, 9000, 9000, 397, 377, 380}, 24 * time.Hour, "0800-a 0900-a 1100-a 1200-a"},
		{"flushed, one too old", []int{9000, 9000, 9000, 397, 377, 380}, 4 * time.Hour, "0900-a 1100-a 1200-a"},
		{"flushed long ago", []int{9000, 9000, 9000, 397, 377, 380}, time.Second, "1100-a 1200-a"},
	} {
		dir := t.TempDir()
		s, _ := newSchedule(t, "a", dir)
		s.KeepFor = tt.keepFor
		for i, name := range names {
			must(t, os.WriteFile(filepath.Join(dir, name), make([]byte, tt.sizes[i]), 0o600))
			must(t, s.prune(t.Context(), name))
		}
		if got, _ := s.Store.List(t.Context(), ""); !slices.Equal(got, expand(strings.Fields(tt.want)...)) {
			t.Errorf("%s: got %q, want %s", tt.name, got, tt.want)
		}
	}
}

// The backups have equal sizes, since a much larger backup is kept for its size alone.
func TestFutureBackupsDoNotDisplaceValidOnes(t *testing.T) {
	dir, names := t.TempDir(), expand("1000-a", "1100-a", "1200-a", "2200-b", "2300-b")
	for _, name := range names {
		must(t, os.WriteFile(filepath.Join(dir, name), make([]byte, 100), 0o600))
	}
	s, _ := newSchedule(t, "a", dir)
	must(t, s.prune(t.Context(), names[2]))
	if got, _ := s.Store.List(t.Context(), ""); !slices.Equal(got, names[1:]) {
		t.Errorf("got %q, want %q", got, names[1:])
	}
}
