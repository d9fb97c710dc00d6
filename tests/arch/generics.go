package arch

import (
	"go/ast"
	"slices"
)

// largeGenerics lists the libraries whose generic types have many methods.
var largeGenerics = []string{"btree", "rtree"}

// Generics reports struct fields of a large generic type, and methods of the keyspace's own generic types. Go compiles
// the methods of a generic type again in every package that can reach it, which for the keyspace is a hundred packages.
func Generics(t *Tree) []Violation {
	var found []Violation
	for _, f := range t.Files {
		ast.Inspect(f.AST, func(n ast.Node) bool {
			if s, ok := n.(*ast.StructType); ok && !f.Test && usesLargeGeneric(s) {
				found = append(found, f.violation(s, "a field has a large generic type: put it behind an interface"))
			}
			if fn, ok := n.(*ast.FuncDecl); ok && !f.Test && f.Package == "fsm/keyspace" && hasGenericReceiver(fn) {
				found = append(found, f.violation(fn, "a generic type of the keyspace has a method: make it a function"))
			}
			return true
		})
	}
	return found
}

func usesLargeGeneric(s *ast.StructType) bool {
	for n := range ast.Preorder(s) {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			if library, ok := sel.X.(*ast.Ident); ok && slices.Contains(largeGenerics, library.Name) {
				return true
			}
		}
	}
	return false
}

func hasGenericReceiver(fn *ast.FuncDecl) bool {
	if fn.Recv == nil {
		return false
	}
	for n := range ast.Preorder(fn.Recv) {
		switch n.(type) {
		case *ast.IndexExpr, *ast.IndexListExpr:
			return true
		}
	}
	return false
}
