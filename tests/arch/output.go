package arch

import (
	"go/ast"
	"slices"
	"strings"
)

// unqueued lists the identifiers that bypass the queue of a node's logger. A direct write can block, and an exit loses
// the queued lines.
var unqueued = []string{"os.Stderr", "os.Stdout", "os.Exit", "fmt.Print", "fmt.Printf", "fmt.Println", "log.Fatal", "log.Fatalf", "debug.PrintStack"}

// Output reports node code that bypasses the logger. Package faults is exempt, because it prints and exits only to
// reject invalid settings, before the node starts.
func Output(t *Tree) []Violation {
	var found []Violation
	for _, f := range t.Files {
		top, _, _ := strings.Cut(f.Package, "/")
		if f.Test || f.AST.Name.Name == "main" || f.Package == "cluster/faults" || !slices.Contains([]string{"server", "cluster", "fsm", "resp"}, top) {
			continue
		}
		ast.Inspect(f.AST, func(n ast.Node) bool {
			if sel, ok := n.(*ast.SelectorExpr); ok {
				if x, ok := sel.X.(*ast.Ident); ok && slices.Contains(unqueued, x.Name+"."+sel.Sel.Name) {
					found = append(found, f.violation(sel, "%s.%s bypasses the log's queue: use the logger, or return an error", x.Name, sel.Sel.Name))
				}
			}
			return true
		})
	}
	return found
}
