//go:build nightly

package generic_test

import (
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/cmdtest"
)

// SORT caps the data it looks up, so a short command cannot exhaust memory.
func TestSortIsBounded(t *testing.T) {
	o := cmdtest.NewStore(2)
	o.Do("SETRANGE", "w1", "100000000", "x")
	o.Do("RPUSH", "l", "1", "1", "1", "1", "1", "1")
	for _, args := range [][]string{{"SORT", "l", "GET", "w*", "STORE", "dst"}, {"SORT_RO", "l", "GET", "w*"}} {
		if got := string(o.Do(args...)); got != "-"+string(resp.ErrReplyTooLong)+"\r\n" {
			t.Errorf("%q: %.100q", args, got)
		}
	}
	if got := string(o.Do("EXISTS", "dst")); got != ":0\r\n" {
		t.Errorf("something was stored")
	}
}
