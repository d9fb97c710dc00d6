package diagnosis

import (
	"fmt"
	"testing"
)

func TestLoadedScripts(t *testing.T) {
	for _, tt := range []struct {
		size, limit int64
		want        string
	}{
		{0, 0, "healthy []"}, // an older binary
		{49, 100, "healthy []"},
		{50, 100, "healthy [loaded-scripts]"},
		{90, 100, "degraded [loaded-scripts]"},
	} {
		c := healthy(3)
		for _, m := range c.Members {
			m.Node.Memory.LoadedScripts, m.Node.Memory.MaxLoadedScripts = tt.size, tt.limit
		}
		r := Diagnose(c)
		var codes []Code
		for _, f := range r.Findings {
			codes = append(codes, f.Code)
		}
		if got := fmt.Sprint(r.Verdict, " ", codes); got != tt.want {
			t.Errorf("%d of %d: got %s, want %s", tt.size, tt.limit, got, tt.want)
		}
	}
}
