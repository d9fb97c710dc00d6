package arch

import (
	"go/ast"
	"slices"
)

// Skips finds tests that skip themselves. A skipped test looks like a passing one, so build tags
// decide which tests run, and a test fails if something that it needs is missing.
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

// skips recognizes a test by the conventional name of its parameter.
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
