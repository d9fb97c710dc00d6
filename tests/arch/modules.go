package arch

import (
	"go/ast"
	"go/token"
	"regexp"
	"strconv"
)

// moduleTypes lists the value types that Redis implements in modules: each one's package, the prefix of its command
// names, and the name of its group in package spec.
var moduleTypes = []struct{ pkg, prefix, group string }{
	{"fsm/types/json", "JSON", "JSON"},
	{"fsm/types/bloom", "BF", "Bloom"},
	{"fsm/types/cuckoo", "CF", "Cuckoo"},
	{"fsm/types/cms", "CMS", "CMS"},
	{"fsm/types/topk", "TOPK", "TopK"},
	{"fsm/types/tdigest", "TDIGEST", "TDigest"},
	{"fsm/types/timeseries", "TS", "TimeSeries"},
}

// moduleCommand matches a string that is the name of a module's command, or the prefix of such names.
var moduleCommand = regexp.MustCompile(`^([A-Z]+)\.[A-Z_]*$`)

// ModuleTypes reports product code that names a module type's commands or their group outside the type's package.
// What other packages need to know about a command belongs in its declaration.
func ModuleTypes(t *Tree) []Violation {
	var found []Violation
	for _, f := range t.Files {
		if f.Test || matches("tests/**", f.Package) {
			continue
		}
		ast.Inspect(f.AST, func(n ast.Node) bool {
			if name, owner := moduleName(n); owner != "" && owner != f.Package {
				found = append(found, f.violation(n, "%s belongs to %s: add a property to the declaration instead", name, owner))
			}
			return true
		})
	}
	return found
}

// moduleName returns the command name or group that n spells, and the package that owns it. owner is "" if there is none.
func moduleName(n ast.Node) (name, owner string) {
	var prefix string
	switch n := n.(type) {
	case *ast.BasicLit:
		if n.Kind == token.STRING {
			name, _ = strconv.Unquote(n.Value)
		}
		if m := moduleCommand.FindStringSubmatch(name); m != nil {
			prefix = m[1]
		}
	case *ast.SelectorExpr:
		if x, ok := n.X.(*ast.Ident); ok && x.Name == "spec" {
			name = "spec." + n.Sel.Name
		}
	}
	for _, m := range moduleTypes {
		if prefix == m.prefix || name == "spec."+m.group {
			return name, m.pkg
		}
	}
	return "", ""
}
