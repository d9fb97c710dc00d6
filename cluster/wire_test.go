package cluster

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// A dependency that wire.go leaves unset would crash the node at its first use, possibly years later.
func TestPartsAreWired(t *testing.T) { simulate(t, testPartsAreWired) }
func testPartsAreWired(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	root := reflect.TypeFor[Node]().PkgPath()
	packages := []string{"", "failover", "leadership", "membership", "peer", "read", "repair", "replica", "snapshot", "takeover", "write"}
	optional := []string{"Evictor", "restoreErr", "snapshotDone", "confirmed", "tap", "onChange", "onSkip", "keys", "Keys", "wrapSnapshots", "auditLog", "ended"}
	isPart := func(t reflect.Type) bool {
		rest, ok := strings.CutPrefix(t.PkgPath(), root)
		return ok && t.Kind() == reflect.Struct && slices.Contains(packages, strings.TrimPrefix(rest, "/internal/"))
	}
	seen := map[uintptr]bool{}
	var visit func(v reflect.Value)
	visit = func(v reflect.Value) {
		if v.Kind() != reflect.Pointer || !isPart(v.Type().Elem()) || seen[v.Pointer()] {
			return
		}
		seen[v.Pointer()] = true
		for field, f := range v.Elem().Fields() {
			switch kind := f.Kind(); {
			case kind != reflect.Pointer && kind != reflect.Interface && kind != reflect.Func && kind != reflect.Chan:
			case slices.Contains(optional, field.Name):
			case f.IsNil(), kind == reflect.Interface && f.Elem().Kind() == reflect.Pointer && f.Elem().IsNil():
				t.Errorf("%s.%s is nil", v.Type().Elem(), field.Name)
			default:
				visit(f)
			}
		}
	}
	visit(reflect.ValueOf(a.Node))
	if len(seen) < 30 {
		t.Errorf("visited %d parts, want at least 30", len(seen))
	}
}
