package lua_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/lua/stdlib"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

// sandbox returns a State with Redis's libraries.
func sandbox(l lua.Limits) *lua.State {
	s := lua.NewState(l)
	add := func(name string, t *lua.Table) {
		s.Globals.SetString(name, lua.TableOf(t))
		t.ReadOnly = true
	}
	text := stdlib.String(s.Meter)
	add("string", text)
	add("table", stdlib.Table(s.Meter))
	add("math", stdlib.Math(s.Meter))
	s.Strings = lua.NewTable(s.Meter, 0, 1)
	s.Strings.SetString("__index", lua.TableOf(text))
	s.Globals.ReadOnly = true
	s.SetBaseline()
	return s
}

// outcome runs a script and describes its results and resource use.
func outcome(s *lua.State, p *lua.Proto) string {
	s.Reset()
	results, err := s.Run(p)
	text := fmt.Sprint(err)
	for _, v := range results {
		word, _ := v.ToString()
		text += fmt.Sprintf(" %s %q", v.Kind(), word)
	}
	steps, bytes := s.Used()
	return fmt.Sprintf("%s, %d steps, %d bytes", text, steps, bytes)
}

// seeds adds the script corpus to a fuzzer.
func seeds(f *testing.F) {
	files, err := filepath.Glob("../../tests/scripts/scripting/*.txt")
	if err != nil || len(files) == 0 {
		f.Fatal("no corpus", err)
	}
	script := regexp.MustCompile(`(?m)^EVAL '(.*)' \d`)
	for _, name := range files {
		data, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		for _, m := range script.FindAllSubmatch(data, -1) {
			f.Add(m[1])
		}
	}
}

// FuzzScript checks that any source stops within its limits and behaves the same on a reused State
// as on a new State.
func FuzzScript(f *testing.F) {
	seeds(f)
	limits := lua.Limits{Steps: 200_000, Memory: 1 << 20}
	used := sandbox(limits)
	f.Fuzz(func(t *testing.T, source []byte) {
		p, err := lua.Compile("@user_script", source)
		if err != nil {
			return
		}
		var first string
		if took := cputime.Of(func() { first = outcome(used, p) }); took > cputime.Scale(5*time.Second) {
			t.Errorf("took %s of CPU time", took)
		}
		if used.Changed() {
			used = sandbox(limits)
		}
		if second := outcome(sandbox(limits), p); first != second {
			t.Errorf("used state: %s\n new state: %s", first, second)
		}
	})
}
