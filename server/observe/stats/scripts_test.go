package stats

import (
	"fmt"
	"testing"
	"time"
)

func TestPartialScriptsAreBoundedAndExpire(t *testing.T) {
	var p PartialScripts
	now := time.Unix(0, 0)
	for i := range 2 * maxPartialScripts {
		now = now.Add(time.Second)
		p.Add(fmt.Sprint("rare", i), "KEYS", now)
		p.Add("frequent", "SCAN", now)
	}
	got := p.Recent(now)
	if want := (PartialScript{"frequent", "SCAN", 2 * maxPartialScripts, now}); len(got) != maxPartialScripts || got[0] != want {
		t.Errorf("got %v, want %d scripts that begin with %v", got, maxPartialScripts, want)
	}
	if got := p.Recent(now.Add(partialScriptAge)); len(got) != 0 {
		t.Errorf("got %v after a day, want none", got)
	}
}
