package arch

import (
	"go/ast"
	"strings"
)

// Docs checks that every package has a package comment, and that every exported name outside tests
// has a doc comment that begins with the name.
func Docs(t *Tree) []Violation {
	var found []Violation
	first := make(map[string]*File)
	documented := make(map[string]bool)
	for _, f := range t.Files {
		if f.Test {
			continue
		}
		if first[f.Package] == nil {
			first[f.Package] = f
		}
		if doc := f.AST.Doc; doc != nil && strings.HasPrefix(doc.Text(), packageOpening(f)) {
			documented[f.Package] = true
		}
		for _, d := range f.AST.Decls {
			found = append(found, f.undocumented(d)...)
		}
	}
	for room, f := range first {
		if !documented[room] {
			found = append(found, f.violation(f.AST.Name, "no file of %s has a package comment that begins with %q", room, packageOpening(f)))
		}
	}
	return found
}

// packageOpening returns the required prefix of f's package comment.
func packageOpening(f *File) string {
	if f.AST.Name.Name == "main" {
		return "Command "
	}
	return "Package " + f.AST.Name.Name + " "
}

func (f *File) undocumented(d ast.Decl) []Violation {
	var found []Violation
	switch d := d.(type) {
	case *ast.FuncDecl:
		if d.Name.IsExported() && exportedReceiver(d) && !startsWithName(d.Doc, d.Name.Name) && !wellKnown(d) {
			found = append(found, f.violation(d, "%s has no comment that begins with its name", d.Name.Name))
		}
	case *ast.GenDecl:
		for _, s := range d.Specs {
			switch s := s.(type) {
			case *ast.TypeSpec:
				if s.Name.IsExported() && !startsWithName(s.Doc, s.Name.Name) && !startsWithName(d.Doc, s.Name.Name) && !grouped(d) {
					found = append(found, f.violation(s, "%s has no comment that begins with its name", s.Name.Name))
				}
			case *ast.ValueSpec:
				// One comment may describe a whole group.
				if s.Names[0].IsExported() && s.Doc == nil && s.Comment == nil && d.Doc == nil && !follows(d, s) {
					found = append(found, f.violation(s, "%s has no comment", s.Names[0].Name))
				}
			}
		}
	}
	return found
}

// startsWithName reports whether doc begins with name, optionally after an article.
func startsWithName(doc *ast.CommentGroup, name string) bool {
	if doc == nil {
		return false
	}
	text := doc.Text()
	for _, article := range []string{"A ", "An ", "The "} {
		text = strings.TrimPrefix(text, article)
	}
	return strings.HasPrefix(text, name)
}

// grouped reports whether one comment documents the whole declaration group.
func grouped(d *ast.GenDecl) bool { return d.Lparen.IsValid() && d.Doc != nil }

// follows reports whether a documented value precedes s in its group, as in an enumeration.
func follows(d *ast.GenDecl, s *ast.ValueSpec) bool {
	for _, other := range d.Specs {
		v := other.(*ast.ValueSpec)
		if v == s {
			return false
		}
		if v.Doc != nil || v.Comment != nil || v.Type != nil {
			return true
		}
	}
	return false
}

// wellKnown reports whether d implements a standard interface and so needs no comment.
func wellKnown(d *ast.FuncDecl) bool {
	if d.Recv == nil {
		return false
	}
	switch d.Name.Name {
	case "Error", "Unwrap", "Is", "As", "String":
		return true
	}
	return false
}

// exportedReceiver reports whether d is a plain function or a method of an exported type.
func exportedReceiver(d *ast.FuncDecl) bool {
	return d.Recv == nil || ast.IsExported(receiverName(d))
}

// receiverName returns the name of a method's receiver type, without pointer or type parameters.
func receiverName(d *ast.FuncDecl) string {
	for n := range ast.Preorder(d.Recv.List[0].Type) {
		if id, ok := n.(*ast.Ident); ok {
			return id.Name
		}
	}
	return ""
}
