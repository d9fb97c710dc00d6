package settings

import (
	"strings"
	"testing"
)

// Apart from the limits, the results are those of RedisTimeSeries 8.8.0.
func TestSeriesSettings(t *testing.T) {
	for _, tt := range [][3]string{
		{"ts-compaction-policy", "MAX:1m:0;;avg:60s:24h:300000m;", "max:1m:0d;avg:1M:1d:5M"},
		{"ts-compaction-policy", "", ""},
		{"ts-compaction-policy", "max:1m", "Invalid compaction policy: max:1m"},
		{"ts-compaction-policy", "max:0:1d", "Invalid compaction policy: max:0:1d"},
		{"ts-compaction-policy", "max:1:1d", "Invalid compaction policy: max:1:1d"},
		{"ts-compaction-policy", "max:1m:-1d", "Invalid compaction policy: max:1m:-1d"},
		{"ts-compaction-policy", "max:1m:999999999999d", "Invalid compaction policy: max:1m:999999999999d"},
		{"ts-compaction-policy", strings.Repeat("max:1m:0;", 65), "a compaction policy is limited to 64 rules"},
		{"ts-chunk-size-bytes", "50", "TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]"},
		{"ts-duplicate-policy", "LAST", "last"},
		{"ts-duplicate-policy", "x", "Invalid duplicate policy: x"},
		{"ts-encoding", "x", "Invalid encoding: x"},
		{"ts-ignore-max-val-diff", "1.5", "1.500000"},
		{"ts-ignore-max-val-diff", "1e-9", "0.000000001"},
		{"ts-ignore-max-val-diff", "nan", "Invalid value for `ts-ignore-max-val-diff`"},
	} {
		d := Find(tt[0])
		got, err := d.Parse(tt[1])
		if err != nil {
			got = err.Error()
		} else {
			got = d.Format(d.Logged(got))
		}
		if got != tt[2] {
			t.Errorf("%s %.40q: got %q, want %q", tt[0], tt[1], got, tt[2])
		}
	}
}
