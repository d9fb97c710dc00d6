package arch

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// isProduct reports whether f is part of the raftkv binary.
func isProduct(f *File) bool {
	return !f.Test && !strings.HasPrefix(f.Package, "tests") && !strings.HasPrefix(f.Package, "cmd/packaging")
}

// logCall matches the function of a call to a logger.
var logCall = regexp.MustCompile(`(?i:log|logger|log\(\))(\.With\(.*\))?\.(Debug|Info|Warn|Error|Log|With)(Context)?$`)

// publicStrings lists the conversions that a log call may contain.
var publicStrings = []string{
	"string(debug.Stack())",
	"string(r.Verdict)",
	"server/commands/debug.go: string(args[2])", // the purpose of DEBUG LOG
}

// quotes matches an expression that quotes data.
var quotes = regexp.MustCompile(`%[-+#.\d]*q|Quote`)

// LoggedData reports log calls that bypass cmd/internal/userdata, which hides only the attributes that are a []byte and
// the quoted parts of other attributes. Keys and values are byte slices, so a conversion to string is taken for user data.
func LoggedData(t *Tree) []Violation {
	var found []Violation
	for _, f := range t.Files {
		ast.Inspect(f.AST, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok || !isProduct(f) || len(call.Args) == 0 || !logCall.MatchString(types.ExprString(call.Fun)) {
				return isProduct(f)
			}
			message := call.Args[0]
			if strings.HasSuffix(types.ExprString(call.Fun), ".Log") && len(call.Args) > 2 {
				message = call.Args[2]
			}
			if quotes.MatchString(types.ExprString(message)) {
				found = append(found, f.violation(message, "a log message is never redacted: put quoted data into an attribute"))
			}
			found = append(found, conversionsIn(f, call)...)
			return false
		})
	}
	return found
}

func conversionsIn(f *File, call *ast.CallExpr) (found []Violation) {
	ast.Inspect(call, func(n ast.Node) bool {
		if inner, ok := n.(*ast.CallExpr); ok && types.ExprString(inner.Fun) == "string" {
			if text := types.ExprString(inner); !slices.Contains(publicStrings, text) && !slices.Contains(publicStrings, f.Path+": "+text) {
				found = append(found, f.violation(inner, "%s may put user data into the log: pass the []byte, or quote it", text))
			}
		}
		return true
	})
	return found
}

// mayChmod lists the files that may set a mode regardless of the umask, with the reason.
var mayChmod = map[string]string{
	"cmd/internal/umask/umask.go":    "it applies the umask",
	"cluster/logstore/snapshots.go":  "it closes a directory to all but the owner",
	"cmd/internal/service/socket.go": "the operator has given the socket's mode",
	"cmd/internal/keys/file.go":      "a key file holds no data, and the node's account must keep its access",
}

// FileModes reports code that could make a file more open than the umask allows. Creating a file applies the umask, so
// only a later change of the mode or of the umask can do that.
func FileModes(t *Tree) []Violation {
	var found []Violation
	for _, f := range t.Files {
		if !isProduct(f) || mayChmod[f.Path] != "" {
			continue
		}
		ast.Inspect(f.AST, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if ok && slices.Contains([]string{"Chmod", "Fchmod", "Fchmodat", "Umask"}, sel.Sel.Name) && types.ExprString(sel.X) != "umask" {
				found = append(found, f.violation(sel, "%s ignores the umask: use umask.Chmod", types.ExprString(sel)))
			}
			return true
		})
	}
	return found
}
