package topkeys

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"
)

func TestHotKeyAmongManyColdKeys(t *testing.T) {
	var h Hot
	now := time.Unix(1000, 0)
	for i := range 80_000 { // 10,000 samples a second, of which a tenth are for one key
		key := fmt.Sprint("cold", i)
		if i%10 == 0 {
			key = "hot\xff\n"
		}
		now = now.Add(100 * time.Microsecond)
		h.Sample(now, 3, []byte(key))
	}
	top := h.Top(now)
	if want := (Key{3, `"hot\xff\n"`}); len(top.Keys) != 1 || top.Keys[0].Key != want {
		t.Fatalf("got %v, want only %v", top.Keys, want)
	}
	if got, want := top.Keys[0].Rate, 1000.0*SampleEvery; math.Abs(got/want-1) > 0.02 || math.Abs(top.Total/want-10) > 0.1 {
		t.Errorf("got %.0f of %.0f accesses a second, want %.0f of ten times that", got, top.Total, want)
	}
	if n := len(h.current.counts); n > maxTracked {
		t.Errorf("%d keys are tracked", n)
	}
	if top := h.Top(now.Add(2 * window)); len(top.Keys) != 0 || top.Total != 0 {
		t.Errorf("after an idle period: %v", top)
	}
}

func TestLongKeyIsTruncated(t *testing.T) {
	var h Hot
	now := time.Unix(1000, 0)
	for range 2 {
		h.Sample(now, 0, []byte(strings.Repeat("k", 1<<20)))
	}
	if got, want := h.Top(now).Keys[0].Name, `"`+strings.Repeat("k", maxKeyLen)+`"...`; got != want {
		t.Errorf("got %.300s, want %s", got, want)
	}
}
