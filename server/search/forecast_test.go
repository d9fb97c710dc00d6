package search

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

const forecastTenants = 20

// writeTenants writes the documents [from, to) of each tenant in one entry.
func (r *rig) writeTenants(from, to int) {
	r.write((to-from)*forecastTenants, func(i int) []string {
		d := from + i/forecastTenants
		return []string{fmt.Sprintf("t%02d:%0100d", i%forecastTenants, d), "t", fmt.Sprint("a", d)}
	})
}

// awaitTenants returns the size of the indexes once they are current.
func (r *rig) awaitTenants() int64 {
	for i := range forecastTenants {
		r.count(fmt.Sprint(i), "*")
	}
	return r.Bytes()
}

// newTenantRig returns a rig with an index per tenant, of 100 documents each.
func newTenantRig(t *testing.T, change ...func(*Config)) *rig {
	r := newRig(t, change...)
	for i := range forecastTenants {
		r.line(fmt.Sprintf("FT.CREATE %d PREFIX 1 t%02[1]d: SCHEMA t TAG", i))
	}
	r.writeTenants(0, 100)
	r.awaitTenants()
	return r
}

func (r *rig) planned() int64 {
	used, pending := r.indexMemory()
	return used + pending
}

func TestBacklogIsReservedBeforeItIsIndexed(t *testing.T) {
	for _, then := range []string{"nothing", "a lost journal", "FT.SYNUPDATE"} {
		r := newTenantRig(t)
		resume := r.pause()
		if then == "a lost journal" {
			r.journal.budget = func() int64 { return 10 << 10 }
		}
		r.writeTenants(100, 500)
		for i := 0; i < forecastTenants && then == "FT.SYNUPDATE"; i++ {
			r.line(fmt.Sprintf("FT.SYNUPDATE %d g a b", i))
		}
		r.current()
		planned := r.planned()
		resume()
		size := r.awaitTenants()
		if planned < size*9/10 || planned > size*3/2 {
			t.Errorf("after %s: %d bytes were planned for indexes of %d", then, planned, size)
		}
		r.await("the end of the reservations", func(Totals) bool { return r.planned() == r.Bytes() })
	}
}

func TestOnlyNewDocumentsAreReserved(t *testing.T) {
	for name, write := range map[string]func(*rig){
		"updates": func(r *rig) { r.writeTenants(0, 100) },
		"other hashes": func(r *rig) {
			r.writeTenants(100, 101)
			r.write(5000, func(i int) []string { return []string{fmt.Sprint("other:", i), "t", "x"} })
		},
		"a string": func(r *rig) {
			r.writeTenants(100, 101)
			r.do("SET", "string", strings.Repeat("x", 8<<20))
		},
	} {
		r := newTenantRig(t)
		size, resume := r.Bytes(), r.pause()
		if write(r); r.planned() > size*12/10 {
			t.Errorf("%s: %d bytes are planned for indexes of %d", name, r.planned(), size)
		}
		resume()
	}
}

func TestSavedSizeIncludesTheBacklog(t *testing.T) {
	dir := t.TempDir()
	r := newTenantRig(t, func(c *Config) { c.Dir = dir })
	defer r.pause()()
	r.writeTenants(100, 1000)
	r.await("the file", func(Totals) bool {
		var saved int64
		err := r.files.read(r.files.sizePath(), func(f io.Reader) error {
			_, err := fmt.Fscan(f, &saved)
			return err
		})
		return err == nil && saved > 5*r.Bytes()
	})
}

// The definitions of one transaction are all admitted before the first is logged.
func TestAdmissionsShareTheRoom(t *testing.T) {
	r, limit := newLimitedRig(t, 1<<30)
	r.fill(0, 4000)
	r.line("FT.CREATE idx SCHEMA t TAG")
	r.count("idx", "*")
	limit.Store(r.Bytes() * 7 / 2)
	for _, step := range []struct {
		name string
		fits bool
	}{{"a", true}, {"a", true}, {"b", true}, {"c", false}} {
		err := r.Admit(t.Context(), argsOf([]string{"FT.CREATE", step.name, "SCHEMA", "t", "TAG"}), func(*schema.Definition) bool { return true })
		if (err == nil) != step.fits {
			t.Errorf("%s: got %v, want it to fit: %t", step.name, err, step.fits)
		}
	}
}

// A cache evicts for what is reserved, so evictions and rollbacks in the backlog must not reserve more.
func TestDeletionsInTheBacklogReserveNothing(t *testing.T) {
	const n = 5000
	r := newRig(t)
	r.line("FT.CREATE i SCHEMA n TAG")
	r.count("i", "*")
	r.writeNumbers(0, n)
	r.count("i", "*")
	defer r.pause()()
	del := []string{"DEL"}
	for i := range n {
		del = append(del, fmt.Sprint(i))
	}
	r.do(del...)
	if r.current().byName["i"].stride(t); r.planned() > r.Bytes()*11/10 {
		t.Errorf("%d bytes are planned for an index of %d that is shrinking", r.planned(), r.Bytes())
	}
}

func TestStrideGrowsAfterALongWait(t *testing.T) {
	r := newRig(t)
	r.line("FT.CREATE i SCHEMA n TAG")
	r.count("i", "*")
	defer r.pause()()
	r.writeNumbers(0, 3000)
	if r.current().byName["i"].strideAfterWait(t, time.Second); r.Totals().Documents != 3000 {
		t.Errorf("one stride indexed %d documents, want 3000", r.Totals().Documents)
	}
}

// stride does the work of a paused worker. Its length does not depend on how long the previous view really took.
func (x *indexer) stride(t *testing.T) {
	t.Helper()
	x.strideAfterWait(t, 0)
}

func (x *indexer) strideAfterWait(t *testing.T, wait time.Duration) {
	t.Helper()
	x.wait = wait
	if ran, _ := x.tryStride(); !ran {
		t.Fatal("the index is in use")
	}
}

func TestFailedIndexesDoNotShareOneRoom(t *testing.T) {
	r, _ := newLimitedRig(t, 3<<20)
	defer r.pause()()
	r.line("FT.CREATE a SCHEMA n TAG")
	r.line("FT.CREATE b SCHEMA n TAG")
	claims := 0
	for _, x := range r.current().byName {
		if r.forecaster.forget(&x.memory.forecast); x.claimRoom(2 << 20) {
			claims++
		}
	}
	if claims != 1 {
		t.Errorf("%d indexes got the room for one", claims)
	}
}
