package stats

import (
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp/spec"
)

func TestTotalsSurviveReset(t *testing.T) {
	s := New(time.Now())
	s.Of(&spec.Command{Container: "CLIENT", Name: "ID"}).Ran(2, 30*time.Microsecond)
	s.Of(&spec.Command{Name: "CLIENTS"}).Rejected() // sorts between client and client|id
	s.Of(&spec.Command{Name: "CLIENT"}).Ran(1, time.Minute)
	s.Error("OOM command not allowed")
	for i := range 2 * maxErrorCodes {
		s.Error("CODE" + strconv.Itoa(i) + " from a script")
	}
	s.Error("UNKNOWN outcome")
	s.Reset(Keyspace{})

	took := api.Histogram{Count: 3, Sum: time.Minute + 60*time.Microsecond}
	took.Buckets[1] = 2
	if got, want := s.Totals(), []Total{{Name: "client", Took: took}, {Name: "clients", Errors: 1}}; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	got := maps.Collect(s.ErrorTotals())
	if len(got) != len(knownCodes)+1 || got["OOM"] != 1 || got["UNKNOWN"] != 1 || got["other"] != 2*maxErrorCodes {
		t.Errorf("got %v", got)
	}
	if !slices.IsSorted(knownCodes[:]) {
		t.Error("knownCodes is not sorted")
	}
}
