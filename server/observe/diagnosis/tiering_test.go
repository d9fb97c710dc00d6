package diagnosis

import (
	"strings"
	"testing"
)

func TestTieringFindings(t *testing.T) {
	const mb = 1 << 20
	for _, tt := range []struct {
		data, room int64
		tiering    Tiering
		want       string
	}{
		{5000 * mb, 200 * mb, Tiering{Cold: 4800 * mb, Capacity: 9000 * mb, FullIn: 1e6}, ""},
		{5000 * mb, 10 * mb, Tiering{Cold: 4600 * mb, Capacity: 9000 * mb}, "notice maxmemory: n2 is near its memory limit"},
		{5000 * mb, 200 * mb, Tiering{Cold: 4800 * mb, Capacity: 5200 * mb}, "notice maxmemory: The data takes 4.9 GiB, and the disk of n2 holds 5.1 GiB"},
		{5000 * mb, 200 * mb, Tiering{Cold: 4800 * mb, Capacity: 4999 * mb}, "warning maxmemory: The data takes"},
		{5000 * mb, 200 * mb, Tiering{Cold: 4800 * mb, Capacity: 9000 * mb, FullIn: 7200}, "notice disk-full: n2 will fill its disk in about 2 hours"},
		{5000 * mb, 200 * mb, Tiering{Cold: 4800 * mb, Error: "I/O error"}, "warning disk-full: n2 cannot write cold values (I/O error)"},
	} {
		c := healthy(3)
		c.node(1).Memory.Data = tt.data
		c.node(2).Memory, c.node(2).Tiering = Memory{Data: tt.data, Limit: 512 * mb, Room: tt.room}, &tt.tiering
		var got []string
		for _, f := range Diagnose(c).Findings {
			got = append(got, string(f.Severity)+" "+string(f.Code)+": "+f.Cause)
		}
		if len(got) != min(len(tt.want), 1) || len(got) == 1 && !strings.HasPrefix(got[0], tt.want) {
			t.Errorf("%+v: got %q, want %q", tt.tiering, got, tt.want)
		}
	}
}
