package arch

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
)

// nondeterministic lists the packages, with their subpackages, that could make replicas diverge:
// clocks, randomness, the operating system, concurrency and unstable sorting.
var nondeterministic = []string{
	"time", "math/rand", "crypto/rand", "hash/maphash", "os", "net", "sync", "log", "context", "runtime",
	"unsafe", "reflect", "sort", "maps",
}

// exempt lists the allowed exceptions to nondeterministic.
var exempt = []struct{ dir, name string }{
	{"fsm", "sync"},                           // for the pool of readers
	{"fsm", "sync/atomic"},                    // for the status
	{"fsm/internal/machine/dispatch", "sync"}, // for a constant that is built once
	{"fsm/internal/machine/luahost", "sync"},  // likewise, and for Unlogged, which only reads use
	{"fsm/internal/machine/readlock", "sync"}, // the Machine's lock
	{"fsm/internal/machine/readlock", "sync/atomic"},
	{"fsm/internal/machine/pressure", "sync"}, // open snapshots are not replicated
	{"fsm/internal/base/memo", "sync"},        // its contents are not replicated
}

// concurrent is the one replicated package that may use goroutines. It returns results in order.
const concurrent = "fsm/internal/base/parallel"

// nodeLocal lists the packages in fsm/** that decide only where a node keeps a value, which no command can observe.
var nodeLocal = []string{"fsm/internal/base/cold", "fsm/internal/machine/spill"}

// Determinism checks that replicated code (fsm/**) depends only on the log.
func Determinism(t *Tree) []Violation {
	var found []Violation
	for _, f := range t.Files {
		if f.Test || !matches("fsm/**", f.Package) || f.Package == concurrent || slices.Contains(nodeLocal, f.Package) {
			continue
		}
		f.imports(func(spec *ast.ImportSpec, name string) {
			for _, bad := range nondeterministic {
				if (name == bad || strings.HasPrefix(name, bad+"/")) && !isExempt(f, name) {
					found = append(found, f.violation(spec, "%s must not import %s: replicas would differ", f.Package, name))
				}
			}
		})
		ast.Inspect(f.AST, func(n ast.Node) bool {
			if what := forbiddenConstruct(f, n); what != "" {
				found = append(found, f.violation(n, "%s: replicas would differ", what))
			}
			return true
		})
	}
	return found
}

func isExempt(f *File, name string) bool {
	for _, e := range exempt {
		if f.Package == e.dir && name == e.name {
			return true
		}
	}
	return false
}

// forbiddenConstruct names the nondeterministic construct at n, or returns "".
func forbiddenConstruct(f *File, n ast.Node) string {
	switch n := n.(type) {
	case *ast.MapType:
		if f.Package != "fsm/internal/base/dict" {
			return "a map outside fsm/internal/base/dict"
		}
	case *ast.GoStmt:
		return "a goroutine"
	case *ast.SelectStmt:
		return "a select"
	case *ast.ChanType:
		return "a channel"
	case *ast.SendStmt:
		return "a send"
	case *ast.UnaryExpr:
		if n.Op == token.ARROW {
			return "a receive"
		}
	}
	return ""
}
