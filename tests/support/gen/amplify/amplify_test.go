package amplify

import (
	"slices"
	"strings"
	"testing"
)

func TestAll(t *testing.T) {
	for _, test := range []struct {
		call, shown string
		size        int
		want, lua   string
	}{
		{"F a=(1,2)", "F a=(«1,»1,2)", 4, "F a=(1,1,1,2)", `'F','a=('..string.rep('1,',2)..''..string.rep('',2)..'1,2)'`},
		{"F a|b", "F «a#|»a|b", 14, "F a0|a1|a|b", ""},
		{`F {"a":1}`, `F «{"a":»{"a":1}«}»`, 6, `F {"a":{"a":1}}`, ""},
		{"F 1 k X", "F N «k» X", 14, "F 3 k k k X", "unpack({'F','3','k','k','k','X'})"},
		{"F k f v", "F k «f# v»", 38, "F k f v f0 v f1 v", ""},
		{"F ' 5", "F ' -«N»", 10, "F ' -640", `'F','\039','-640'`},
	} {
		all := All(strings.Fields(test.call), 1)
		i := slices.IndexFunc(all, func(c Call) bool { return c.String() == test.shown })
		if i < 0 {
			t.Errorf("%s: no call is %s", test.call, test.shown)
			continue
		}
		if got := strings.Join(all[i].Args(test.size), " "); got != test.want {
			t.Errorf("%s: got %s, want %s", test.shown, got, test.want)
		}
		if got := all[i].Lua(test.size); test.lua != "" && got != test.lua {
			t.Errorf("%s: got %s, want %s", test.shown, got, test.lua)
		}
	}
}
