package httpapi

import (
	"net/http/httptest"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

func TestLevelOf(t *testing.T) {
	for header, want := range map[string]*api.Level{
		"":                             {},
		"Linearizable":                 {},
		"local":                        {Kind: api.Unbounded},
		"bounded=250":                  {Kind: api.Bounded, Bound: 250 * time.Millisecond},
		"BOUNDED = 0":                  {Kind: api.Bounded},
		"bounded":                      nil,
		"bounded=-1":                   nil,
		"bounded=1s":                   nil,
		"bounded=99999999999999999999": nil,
		"local=5":                      nil,
		"local,linearizable":           nil,
		"stale":                        nil,
	} {
		r := httptest.NewRequest("GET", "/key/k", nil)
		r.Header.Set(readLevelHeader, header)
		if got, ok := levelOf(r); ok != (want != nil) || ok && got != *want {
			t.Errorf("%q: got %v, %v, want %v", header, got, ok, want)
		}
	}
}
