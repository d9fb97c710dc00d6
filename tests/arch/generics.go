package arch

import (
	"go/ast"
	"slices"
)

// largeGenerics lists the libraries whose generic types have many methods.
var largeGenerics = []string{"btree", "rtree"}

const keyspacePackage = "fsm/keyspace"

// Generics reports struct fields of a large generic type, and the keyspace's fields of its own generic types that have
// methods. Go compiles the methods of a generic type again in every package that can reach the field, which for the
// state machine is a hundred packages.
func Generics(t *Tree) []Violation {
	var found []Violation
	withMethods := genericReceivers(t, keyspacePackage)
	for _, f := range t.Files {
		for n := range ast.Preorder(f.AST) {
			s, ok := n.(*ast.StructType)
			switch {
			case !ok || f.Test:
			case usesLargeGeneric(s):
				found = append(found, f.violation(s, "a field has a large generic type: put it behind an interface"))
			case f.Package == keyspacePackage && slices.ContainsFunc(genericTypes(s), func(name string) bool { return withMethods[name] }):
				found = append(found, f.violation(s, "a field has a generic type with methods: make them functions"))
			}
		}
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

// genericReceivers returns the names of a package's generic types that have methods.
func genericReceivers(t *Tree, pkg string) map[string]bool {
	names := make(map[string]bool)
	for _, f := range t.Files {
		for _, decl := range f.AST.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok && f.Package == pkg && !f.Test && fn.Recv != nil {
				for _, name := range genericTypes(fn.Recv) {
					names[name] = true
				}
			}
		}
	}
	return names
}

// genericTypes returns the unqualified names that have type arguments in root.
func genericTypes(root ast.Node) (names []string) {
	for n := range ast.Preorder(root) {
		var generic ast.Expr
		switch n := n.(type) {
		case *ast.IndexExpr:
			generic = n.X
		case *ast.IndexListExpr:
			generic = n.X
		}
		if name, ok := generic.(*ast.Ident); ok {
			names = append(names, name.Name)
		}
	}
	return names
}
