package cluster

import (
	"reflect"
	"testing"
)

// Every part must have all the other parts that it uses. If one is missing, the process
// would crash at its first use, which may be years later.
func TestPartsAreWhole(t *testing.T) { simulate(t, testPartsAreWhole) }
func testPartsAreWhole(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	here := reflect.TypeFor[Node]().PkgPath()
	seen := map[uintptr]bool{}
	var look func(name string, v reflect.Value)
	look = func(name string, v reflect.Value) {
		if seen[v.Pointer()] {
			return
		}
		seen[v.Pointer()] = true
		for i := range v.Elem().NumField() {
			f, of := v.Elem().Field(i), v.Elem().Type().Field(i)
			if f.Kind() != reflect.Pointer || of.Type.Elem().PkgPath() != here {
				continue
			}
			if _, part := of.Type.Elem().FieldByName("core"); !part {
				continue
			}
			if f.IsNil() {
				t.Errorf("%s.%s is nil", name, of.Name)
				continue
			}
			look(of.Name, f)
		}
	}
	look("node", reflect.ValueOf(a.Node))
	if len(seen) < 30 {
		t.Errorf("%d parts were seen; there are more", len(seen))
	}
}
