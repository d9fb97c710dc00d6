package fsm

import (
	"bytes"
	"fmt"
	"testing"
)

func TestCompactChangesNoState(t *testing.T) {
	plain, r := newRig(t), newRig(t)
	write := func(from, to int) {
		var lines []string
		for i := from; i < to; i++ {
			lines = append(lines, fmt.Sprintf("SET s%d %050[1]d EX %d", i, 1000+i*7919%5000), fmt.Sprintf("HSET h%d f v", i))
		}
		r.want("writes", r.doIn(3, lines...), plain.doIn(3, lines...))
	}
	write(0, 2000)
	total := 0
	for step, more := r.m.Compact(), true; more; {
		var freed int
		freed, more = step()
		total += freed
	}
	if want := int(r.m.Bytes() / 50); total < want {
		t.Errorf("freed %d bytes, want at least %d", total, want)
	}
	write(1500, 2500)
	if !bytes.Equal(stream(t, r.m), stream(t, plain.m)) || r.m.Bytes() != plain.m.Bytes() {
		t.Error("the state differs from that of a replica that has not compacted")
	}
}
