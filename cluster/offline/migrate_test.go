package offline

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// Converting the log and back loses nothing. After a crash before any step, the directory is intact
// and can be migrated again.
func TestMigrate(t *testing.T) {
	t.Parallel()
	for _, snapshot := range tier.Size([]bool{true}, []bool{false, true}) {
		for at := 0; ; at++ {
			dir := survivor(t, snapshot)
			before, err := Check(dir, nil)
			must(t, err)
			for _, to := range []logstore.Kind{logstore.Segmented, logstore.Bolt} {
				n := 0
				crashed := errors.New("crash")
				_, err = migrate(dir, to, nil, func(string) error {
					if n++; n > at {
						return crashed
					}
					return nil
				})
				if err != nil && !errors.Is(err, crashed) {
					t.Fatal(err)
				}
				checkKeys(t, dir)
				m, again := Migrate(dir, to, nil)
				if again != nil || m.To != to {
					t.Fatalf("to %s, again after a crash at step %d: %+v, %v", to, at, m, again)
				}
				after := checkKeys(t, dir).Report
				if after.Log.Store != to || after.Log.Last != before.Log.Last || after.Log.First != before.Log.First || after.Log.Entries != before.Log.Entries {
					t.Errorf("to %s: %+v before, %+v after", to, before.Log, after.Log)
				}
				if found, err := logstore.Find(dir); err != nil || !slices.Equal(found, []logstore.Kind{to}) {
					t.Errorf("to %s, crash at step %d: %v is there, %v", to, at, found, err)
				}
			}
			if err == nil {
				break
			}
		}
	}
}

// A node keeps its directory's log format and rejects a conflicting setting with a one-line error.
// It also starts on a migrated log.
func TestNodeKeepsTheKindOfItsLog(t *testing.T) {
	dir := survivor(t, true)
	for _, has := range []logstore.Kind{logstore.Bolt, logstore.Segmented} {
		d, err := datadir.Open(dir, "n1")
		must(t, err)
		for _, asked := range append([]logstore.Kind{""}, logstore.Kinds...) {
			err := d.CheckLogKind(asked)
			if refused := asked != "" && asked != has; (err != nil) != refused {
				t.Errorf("%q asked for, %q there: %v", asked, has, err)
			}
			if err != nil && (strings.Contains(err.Error(), "\n") || !strings.Contains(err.Error(), "raftkv migrate")) {
				t.Errorf("no remedy in %q", err)
			}
		}
		d.Close()
		if has == logstore.Bolt {
			_, err := Migrate(dir, logstore.Segmented, nil)
			must(t, err)
		}
	}
	must(t, os.Truncate(fmt.Sprintf("%s/%016d.seg", logstore.Segmented.Path(dir), 1), 5000))
	r, err := Check(dir, nil)
	must(t, err)
	if len(r.Findings) != 1 || !strings.Contains(r.Findings[0], logstore.Segmented.Path(dir)) {
		t.Errorf("findings: %q", r.Findings)
	}
	if _, err := Migrate(dir, logstore.Bolt, nil); err == nil || !strings.Contains(err.Error(), "check failed") {
		t.Errorf("a damaged log was migrated: %v", err)
	}
}
