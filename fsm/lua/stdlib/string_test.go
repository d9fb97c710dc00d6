package stdlib

import (
	"errors"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

func newMeter() *lua.Meter {
	return lua.NewState(lua.Limits{Steps: 200e6, Memory: 256 << 20}).Meter
}

// FuzzPattern checks that any pattern ends with a result, an error or a limit.
func FuzzPattern(f *testing.F) {
	f.Add(strings.Repeat("a", 40), strings.Repeat("a?", 20)+strings.Repeat("a", 40), "%1")
	f.Add(strings.Repeat("a", 1000), strings.Repeat("a*", 30)+"b", "x")
	f.Add("key = value", "(%w+)%s*=%s*(%w+)", "%2=%1%0")
	f.Add("a(b(c)d)e", "%b()%f[%w]", "%")
	f.Fuzz(func(t *testing.T, text, pattern, replacement string) {
		state := lua.NewState(lua.Limits{Steps: 1e5, Memory: 1 << 20})
		library := String(state.Meter)
		for _, name := range []string{"find", "match", "gsub"} {
			state.Reset()
			var results []lua.Value
			var err error
			took := cputime.Of(func() {
				results, err = lua.Invoke(state.Meter, library.GetString(name).Function(), lua.StringOf(text), lua.StringOf(pattern), lua.StringOf(replacement))
			})
			if took > cputime.Scale(2*time.Second) {
				t.Errorf("%s took %s of CPU time", name, took)
			}
			if err == nil && len(results) == 0 {
				t.Errorf("%s gave nothing", name)
			}
		}
	})
}

func TestPatternsHitStepLimit(t *testing.T) {
	state := lua.NewState(lua.Limits{Steps: 1e6, Memory: 1 << 20})
	f := String(state.Meter).GetString("find").Function()
	_, err := lua.Invoke(state.Meter, f, lua.StringOf(strings.Repeat("a", 100)), lua.StringOf(strings.Repeat("a*", 50)+"b"))
	if _, ok := errors.AsType[lua.LimitError](err); !ok {
		t.Error(err)
	}
}

// TestDeepPatterns backtracks almost deep enough to crash Redis.
func TestDeepPatterns(t *testing.T) {
	m := newMeter()
	f := String(m).GetString("find").Function()
	for n, want := range map[int]string{99_000: "", 101_000: "pattern too complex"} {
		results, err := lua.Invoke(m, f, lua.StringOf(strings.Repeat("a", n)), lua.StringOf(strings.Repeat("a?", n)))
		if want == "" && (err != nil || len(results) != 2) || want != "" && (err == nil || err.Error() != want) {
			t.Errorf("%d: %v, %v", n, results, err)
		}
	}
}

func TestHugeStringsTakeNoMemory(t *testing.T) {
	calls := []struct {
		name string
		args []lua.Value
	}{
		{"rep", []lua.Value{lua.StringOf("x"), lua.NumberOf(2e9)}},
		{"rep", []lua.Value{lua.StringOf(strings.Repeat("x", 1<<20)), lua.NumberOf(1 << 30)}},
		{"gsub", []lua.Value{lua.StringOf(strings.Repeat("x", 1<<20)), lua.StringOf("x"), lua.StringOf(strings.Repeat("y", 1<<20))}},
	}
	for _, call := range calls {
		m := newMeter()
		library := String(m)
		before := allocated()
		_, err := lua.Invoke(m, library.GetString(call.name).Function(), call.args...)
		if _, ok := errors.AsType[lua.LimitError](err); !ok {
			t.Errorf("%s: %v", call.name, err)
		}
		if took := allocated() - before; took > 300<<20 {
			t.Errorf("%s took %d MiB", call.name, took>>20)
		}
	}
}

func allocated() uint64 {
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return s.TotalAlloc
}
