package stdlib

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/lua"
)

// prelude converts a function's results to a list of strings. It shares a line with the script, so
// errors report line 1.
const prelude = `local function show(v, n) if type(v) ~= 'table' then return type(v) == 'string' and '"' .. v .. '"' or tostring(v) end ` +
	`if n > 20 then return '...' end local s = '{' for k, x in next, v do s = s .. show(k, n + 1) .. '=' .. show(x, n + 1) .. ';' end return s .. '}' end ` +
	`local function list(ok, ...) local t = {} for i = 1, select('#', ...) do t[i] = (ok and '' or 'error ') .. show((select(i, ...)), 0) end return t end ` +
	`return list(pcall(function() `

const coda = ` end))`

// scripts is a file with one script per line, each followed by tab-indented results.
type scripts struct {
	path string
	list []*script
	rest string // comments after the last script
}

type script struct {
	before  string // comments and blank lines
	line    int
	source  string
	results []string
}

func readScripts(t *testing.T, path string) *scripts {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	s := &scripts{path: path}
	for i, line := range strings.SplitAfter(string(text), "\n") {
		bare := strings.TrimSuffix(line, "\n")
		switch {
		case strings.HasPrefix(line, "\t"):
			result, err := strconv.Unquote(bare[1:])
			if err != nil {
				t.Fatalf("%s:%d: %v", path, i+1, err)
			}
			last := s.list[len(s.list)-1]
			last.results = append(last.results, result)
		case strings.HasPrefix(line, "#") || bare == "":
			s.rest += line
		default:
			s.list = append(s.list, &script{before: s.rest, line: i + 1, source: bare})
			s.rest = ""
		}
	}
	return s
}

func (s *scripts) write(t *testing.T) {
	t.Helper()
	var b strings.Builder
	for _, script := range s.list {
		b.WriteString(script.before + script.source + "\n")
		for _, r := range script.results {
			if strconv.CanBackquote(r) {
				b.WriteString("\t`" + r + "`\n")
			} else {
				b.WriteString("\t" + strconv.Quote(r) + "\n")
			}
		}
	}
	if err := os.WriteFile(s.path, []byte(b.String()+s.rest), 0o644); err != nil {
		t.Fatal(err)
	}
}

// eachScript runs every script and either compares or records its results.
func eachScript(t *testing.T, record bool, run func(t *testing.T, source string) []string) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, path := range files {
		s := readScripts(t, path)
		for _, script := range s.list {
			got := run(t, prelude+script.source+coda)
			if record {
				script.results = got
			} else if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", script.results) {
				t.Errorf("%s:%d: %s\n got %q\nwant %q", path, script.line, script.source, got, script.results)
			}
		}
		if record {
			s.write(t)
		}
	}
}

// TestLibraries runs each script with fresh libraries, as in Redis after SCRIPT FLUSH.
func TestLibraries(t *testing.T) {
	eachScript(t, false, func(t *testing.T, source string) []string { return runScript(t, source, nil) })
}

// newScriptState returns a State with all libraries.
func newScriptState() *lua.State {
	s := lua.NewState(lua.Limits{Steps: 200e6, Memory: 256 << 20})
	for name, library := range libraries {
		t := library(s.Meter)
		t.ReadOnly = true
		s.Globals.SetString(name, lua.TableOf(t))
	}
	s.Strings = lua.NewTable(s.Meter, 0, 1)
	s.Strings.SetString("__index", s.Globals.GetString("string"))
	return s
}

var libraries = map[string]func(*lua.Meter) *lua.Table{
	"bit": Bit, "cjson": JSON, "cmsgpack": MessagePack, "math": Math, "string": String, "struct": Struct, "table": Table,
}

// runScript runs a script with arguments.
func runScript(t *testing.T, source string, args [][]byte) (results []string) {
	t.Helper()
	s := newScriptState()
	argv := lua.NewTable(s.Meter, len(args), 0)
	for i, a := range args {
		argv.SetInt(i+1, lua.StringOf(string(a)))
	}
	s.Globals.SetString("ARGV", lua.TableOf(argv))
	p, err := lua.Compile("@user_script", []byte(source))
	if err != nil {
		t.Fatalf("%s: %v", source, err)
	}
	list, err := s.Run(p)
	if err != nil {
		return []string{err.Error()}
	}
	for i := range list[0].Table().Len() {
		result, _ := list[0].Table().GetInt(i + 1).Text()
		results = append(results, result)
	}
	return results
}
