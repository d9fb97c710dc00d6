//go:build linux

package workload

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// A reply with an impossible level is an error.
func TestReportedAge(t *testing.T) {
	for _, tt := range []struct {
		asked check.Kind
		level string
		ms    int64
		wrong bool
	}{
		{check.Get, "linearizable", 0, false},
		{check.Get, "linearizable", 3, true},
		{check.Get, "local", 0, true},
		{check.Bounded, "bounded", 7, false},
		{check.Bounded, "linearizable", 0, false},
		{check.Bounded, "local", 7, true},
		{check.Local, "local", -1, false},
		{check.Local, "linearizable", 0, true},
	} {
		reply := fmt.Sprintf("*4\r\n+last_read_level\r\n+%s\r\n+last_read_age_ms\r\n:%d\r\n", tt.level, tt.ms)
		v, err := resp.Parse([]byte(reply))
		if err != nil {
			t.Fatal(err)
		}
		age, err := reportedAge(&check.Op{Kind: tt.asked}, plain(v))
		if unexpected(err) != tt.wrong || !tt.wrong && age != time.Duration(tt.ms)*time.Millisecond {
			t.Errorf("%+v: %v, %v", tt, age, err)
		}
	}
}
