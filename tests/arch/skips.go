package arch

import (
	"go/ast"
	"slices"
)

// Skips reports tests that skip themselves. A skipped test looks like a passing one, so build tags
// select the tests instead, and a missing prerequisite is a failure.
func Skips(t *Tree) []Violation {
	var found []Violation
	for _, f := range t.Files {
		ast.Inspect(f.AST, func(n ast.Node) bool {
			if sel, ok := n.(*ast.SelectorExpr); ok && skips(sel) {
				found = append(found, f.violation(sel, "tests do not use %s: move the test to a tier with a build tag", sel.Sel.Name))
			}
			return true
		})
	}
	return found
}

// skips reports whether sel is a skip call. It recognizes testing.TB by its conventional names.
func skips(sel *ast.SelectorExpr) bool {
	x, ok := sel.X.(*ast.Ident)
	if !ok {
		return false
	}
	if x.Name == "testing" {
		return sel.Sel.Name == "Short"
	}
	return slices.Contains([]string{"t", "tb", "b", "f"}, x.Name) && slices.Contains([]string{"Skip", "Skipf", "SkipNow"}, sel.Sel.Name)
}
