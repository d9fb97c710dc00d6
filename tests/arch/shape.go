package arch

import (
	"go/ast"
	"slices"
	"strings"
)

// Size limits, and the minimum share of functions that must be small.
const (
	maxFileLines     = 1000
	maxFunctionLines = 100
	maxParameters    = 4
	smallFunction    = 40
	smallShare       = 0.9
)

// externalSignatures lists methods whose parameters are fixed by a hashicorp/raft interface.
var externalSignatures = []string{"cluster/logstore.Create", "cluster/transport.InstallSnapshot"}

// Sizes checks file lengths, function lengths and parameter counts. Test functions are exempt,
// because their tables can be long.
func Sizes(t *Tree) []Violation {
	var found []Violation
	for _, f := range t.Files {
		if f.Lines > maxFileLines {
			found = append(found, Violation{f.Path, f.Lines, "more than 1000 lines: split the file by concern"})
		}
		if f.Test {
			continue
		}
		f.functions(func(fn *ast.FuncDecl, lines int) {
			if lines > maxFunctionLines {
				found = append(found, f.violation(fn, "%s has %d lines, at most %d are allowed", fn.Name.Name, lines, maxFunctionLines))
			}
			if n := fn.Type.Params.NumFields(); n > maxParameters && !(fn.Recv != nil && slices.Contains(externalSignatures, f.Package+"."+fn.Name.Name)) {
				found = append(found, f.violation(fn, "%s has %d parameters, at most %d are allowed", fn.Name.Name, n, maxParameters))
			}
		})
	}
	return found
}

// SmallShare returns the fraction of non-test functions with at most 40 lines, and whether that is
// enough.
func SmallShare(t *Tree) (share float64, ok bool) {
	small, all := 0, 0
	for _, f := range t.Files {
		if f.Test {
			continue
		}
		f.functions(func(_ *ast.FuncDecl, lines int) {
			all++
			if lines <= smallFunction {
				small++
			}
		})
	}
	if all == 0 {
		return 1, true
	}
	share = float64(small) / float64(all)
	return share, share >= smallShare
}

// functions calls fn with each function or method and its length in lines.
func (f *File) functions(fn func(decl *ast.FuncDecl, lines int)) {
	for _, d := range f.AST.Decls {
		if decl, ok := d.(*ast.FuncDecl); ok && decl.Body != nil {
			fn(decl, f.line(decl.End())-f.line(decl.Pos())+1)
		}
	}
}

var vagueNames = []string{"util", "utils", "common", "types", "helper", "helpers", "misc", "base"}

var vagueSuffixes = []string{"Manager", "Helper", "Util", "Utils", "Base", "Impl"}

// Names reports vague package and type names, and init functions.
func Names(t *Tree) []Violation {
	var found []Violation
	for _, f := range t.Files {
		for _, name := range vagueNames {
			if f.AST.Name.Name == name && f.Package != "fsm/types" { // which is the table of value types
				found = append(found, f.violation(f.AST.Name, "the package name %s is too vague", name))
			}
		}
		for _, d := range f.AST.Decls {
			switch d := d.(type) {
			case *ast.FuncDecl:
				if d.Recv == nil && d.Name.Name == "init" {
					found = append(found, f.violation(d, "an init function is not allowed: initialize explicitly"))
				}
			case *ast.GenDecl:
				found = append(found, f.vagueTypes(d)...)
			}
		}
	}
	return found
}

func (f *File) vagueTypes(d *ast.GenDecl) []Violation {
	var found []Violation
	for _, s := range d.Specs {
		ts, ok := s.(*ast.TypeSpec)
		if !ok {
			continue
		}
		for _, suffix := range vagueSuffixes {
			if strings.HasSuffix(ts.Name.Name, suffix) {
				found = append(found, f.violation(ts, "the name %s is too vague: no %s suffix", ts.Name.Name, suffix))
			}
		}
	}
	return found
}

// topNames lists the allowed top-level names, in addition to dotfiles.
var topNames = []string{
	"server", "resp", "cluster", "fsm", "cmd", "tests", "go.mod", "go.sum", "Makefile", "README.md", "LICENSE",
}

// TopLevel reports unexpected top-level names. It allows the names in ignored, such as build
// output.
func TopLevel(t *Tree, ignored ...string) []Violation {
	var found []Violation
	for _, name := range t.Top {
		if !strings.HasPrefix(name, ".") && !matchesAny(topNames, name) && !matchesAny(ignored, name) {
			found = append(found, Violation{name, 1, "does not belong on the top level"})
		}
	}
	return found
}
