package commands

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
)

// TestEveryCommandIsListed reports declarations missing from a list, and lists missing from all.
func TestEveryCommandIsListed(t *testing.T) {
	declared := map[string]string{} // name → suggested fix
	used := map[string]bool{}
	paths, _ := filepath.Glob("*.go")
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		names := map[*ast.Ident]bool{} // declaring occurrences
		note := func(id *ast.Ident, advice string) {
			names[id] = true
			declared[id.Name] = path + ": " + id.Name + " " + advice
		}
		for _, d := range file.Decls {
			switch d := d.(type) {
			case *ast.FuncDecl:
				if d.Recv == nil && strings.HasSuffix(d.Name.Name, "Commands") {
					note(d.Name, "is not joined to the others: add it to all in commands.go")
				} else if d.Recv == nil && strings.HasPrefix(d.Name.Name, "decl") {
					note(d.Name, "is in no list: add it to the one at the top of its file")
				}
			case *ast.GenDecl:
				for _, s := range d.Specs {
					if v, ok := s.(*ast.ValueSpec); ok && strings.HasPrefix(v.Names[0].Name, "decl") {
						note(v.Names[0], "is in no list: add it to the one at the top of its file")
					}
				}
			}
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if id, ok := n.(*ast.Ident); ok && !names[id] {
				used[id.Name] = true
			}
			return true
		})
	}
	for name, advice := range declared {
		if !used[name] {
			t.Error(advice)
		}
	}
}

// Every command and subcommand must be called by a script in tests/scripts or by a server test.
func TestEveryCommandIsTested(t *testing.T) {
	var tests strings.Builder
	read := func(root, suffix string) {
		err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, suffix) {
				return err
			}
			text, err := os.ReadFile(path)
			tests.Write(text)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	read("../../tests/scripts", ".txt")
	read("..", "_test.go")
	calls := strings.ToUpper(strings.ReplaceAll(tests.String(), `", "`, " "))
	check := func(c spec.Command, line string) {
		// Unavailable commands and HELP are covered by generic tests.
		if !c.Unavailable && c.Name != "HELP" && !hasWords(calls, line) {
			t.Errorf("nothing tests %s: write a script in tests/scripts, or a test in server", line)
		}
	}
	for _, c := range sessionCommands() {
		check(c.Command, c.Name)
		for _, sub := range c.Sub {
			check(sub.Command, c.Name+" "+sub.Name)
		}
	}
}

// hasWords reports whether text contains words at word boundaries.
func hasWords(text, words string) bool {
	inWord := func(c byte) bool { return 'A' <= c && c <= 'Z' || c == '.' || c == '-' }
	for from := 0; ; from++ {
		i := strings.Index(text[from:], words)
		if i < 0 {
			return false
		}
		from += i
		if end := from + len(words); (from == 0 || !inWord(text[from-1])) && (end == len(text) || !inWord(text[end])) {
			return true
		}
	}
}

// Every deliberately unsupported command gives a reason.
func TestNotAvailable(t *testing.T) {
	check := func(c command, words ...string) {
		if !c.Unavailable || c.run == nil {
			return
		}
		var args [][]byte
		for _, word := range words {
			args = append(args, []byte(word))
		}
		if err := c.run(new(Server).noClient(&session.Shared{Machine: fsm.New()}), args, nil); err == nil || !strings.HasPrefix(err.Error(), "ERR ") {
			t.Errorf("%v: %v", words, err)
		}
	}
	for _, c := range allCommands() {
		check(c, c.Name)
		for _, sub := range c.sub {
			check(sub, c.Name, sub.Name)
		}
	}
}
