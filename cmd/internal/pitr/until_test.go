package pitr

import (
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/server/backup/archive"
)

var now = time.Date(2026, 3, 1, 16, 0, 0, 0, time.FixedZone("CET", 3600))

func TestParseTarget(t *testing.T) {
	for want, texts := range map[string][]string{
		"2026-03-01T13:05:30.000Z": {
			"2026-03-01T13:05:30Z", "2026-03-01t14:05:30+01:00", "2026-03-01 14:05:30", " 2026/03/01  13:05:30 utc", "20260301T130530Z",
			"2026-03-01 08:05:30-05", "2026-03-01 18:35:30 +0530", "14:05:30", "13:05:30Z", "today 14:05:30", "@1772370330",
			"Sun Mar  1 13:05:30 UTC 2026", "Sun, 01 Mar 2026 14:05:30 +0100", "2026-03-01 14:05:30 CET", "2026-03-01 13:05:30 +0000 UTC",
			"2:05:30 PM", "14:05:30 CET", "2026-03-01 05:05:30 PST", "Mar 01 14:05:30", "Mar 1, 14:05:30", "01 Mar 2026 14:05:30.000",
			"Sun 2026-03-01 15:05:30 EET", "Sun Mar  1 08:05:30 AM EST 2026", "2026-03-01 08:05:30 -05:00",
		},
		"2026-03-01T15:00:00.000Z": {"now"},
		"2025-12-28T22:24:09.000Z": {"Dec 28 23:24:09"},
		"2026-03-01T13:05:30.250Z": {"2026-03-01T13:05:30.250999Z", "14:05:30,25", "@1772370330.25", "20260301T130530.250Z"},
		"2026-03-01T08:05:00.000Z": {"9:05", "2026-03-01 09:05"},
		"2026-02-28T23:00:00.000Z": {"2026-03-01", "today"},
		"2026-03-01T13:30:00.000Z": {"90m ago", "1h30m ago", "1 hour 30 minutes ago", "-90m", "5400 secs ago", "1.5 hours ago"},
		"2026-02-28T15:00:00.000Z": {"1 day ago", "1d ago", "yesterday 16:00"},
		"in the future":            {"17:00", "15:30Z", "2027-01-01"},
		"start at 1":               {"0"},
		"is not a log index":       {"", "soon", "ago", "-5", "25:00", "2026-02-30", "10m", "2026-03-01 07:05:30 CST", "@x", "1969-01-01", "57.2", "14:05 +99"},
	} {
		for _, text := range texts {
			target, err := ParseTarget(text, now)
			got := archive.FormatTime(target.Time)
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, want) {
				t.Errorf("%q: got %s, want %s", text, got, want)
			}
		}
	}
	if target, err := ParseTarget("219", now); err != nil || target != (archive.Target{Index: 219}) {
		t.Errorf("an index: got %+v, %v", target, err)
	}
}

func FuzzParseTarget(f *testing.F) {
	for _, text := range []string{"219", "2026-03-01 08:05:30-05", "1 day 2h ago", "@1.5"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if target, err := ParseTarget(text, now); err == nil && (target.Index == 0) == (target.Time == 0) {
			t.Errorf("got %+v, which would select the latest state", target)
		}
	})
}
