package progress

import (
	"strings"
	"testing"
	"time"
)

func TestLineShowsRateAndTimeLeft(t *testing.T) {
	var out strings.Builder
	began := time.Unix(1000, 0)
	now := began.Add(2 * time.Second)
	l := &Line{out: &out, now: func() time.Time { return now }, start: began, last: began}
	l.Show(1_234_005, 50_000_000, 0.25)
	l.Show(2_000_000, 60_000_000, 0.3) // too soon
	now = now.Add(time.Second)
	l.Show(7, 999, 0)
	l.Clear()
	l.Clear()
	want := "|1,234,005 keys, 50 MB, 25 MB/s, 25%, 6s left|7 keys, 999 B, 333 B/s|"
	if got := strings.ReplaceAll(out.String(), "\r\x1b[K", "|"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLineIsOnlyForATerminal(t *testing.T) {
	var out strings.Builder
	l := New(&out)
	l.Set("text")
	l.Clear()
	if out.Len() > 0 {
		t.Errorf("output = %q, want none", out.String())
	}
}
