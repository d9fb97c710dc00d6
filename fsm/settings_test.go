package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/types"
)

// Each setting changes exactly one limit.
func TestSettingsAreLimits(t *testing.T) {
	var base *system.State
	limitsOf := func(s *system.State) (text string) {
		for _, row := range types.Table().Rows() {
			if row.Configure != nil {
				text += fmt.Sprint(row.Configure(s), " ")
			}
		}
		return text
	}
	seen := map[string]string{limitsOf(base): "no setting"}
	for _, s := range system.Settings() {
		if s.Name == system.ActiveExpire || s.Name == system.MaxMemoryPolicy || s.Name == system.NotifyKeyspaceEvents { // not limits
			continue
		}
		if s.From == feature.ClusterMemory || s.From == feature.Sharding || s.Name == system.MoveRetention || s.Name == system.AuditScripts || s.Name == system.Databases || s.Name == system.ColdValues { // these do not affect encodings
			continue
		}
		if strings.HasPrefix(s.Name, "search-") { // Apply does not read them
			continue
		}
		if strings.HasPrefix(s.Name, "script-") || s.Name == system.TransactionMaxSteps { // see TestScriptLimitsAreSettings and TestTransactionMaxSteps
			continue
		}
		if strings.HasPrefix(s.Name, "ts-") { // see TestSeriesSettings
			continue
		}
		next, err := base.Apply(system.SettingsSet(system.Value{Name: s.Name, N: min(77, s.Max)}).Args)
		if err != nil {
			t.Fatal(s.Name, err)
		}
		l := limitsOf(next)
		if other := seen[l]; other != "" {
			t.Errorf("%s does what %q does", s.Name, other)
		}
		seen[l] = s.Name
	}
}

// Settings take effect at their log position, and survive a snapshot and Rebootstrap.
func TestSettingsHold(t *testing.T) {
	r := newRig(t)
	r.do("HSET small a 1 b 2 c 3")
	r.want("set", r.system(system.SettingsSet(system.Value{Name: "hash-max-listpack-entries", N: 2})), "+OK")
	r.want("an old one stays", r.do("OBJECT ENCODING small"), "$8 listpack")
	r.want("a new one", r.do("HSET h a 1 b 2 c 3", "OBJECT ENCODING h"), ":3 $9 hashtable")

	other := &rig{t: t, m: r.copy(), index: r.index, now: r.now}
	other.want("after a snapshot", other.do("HSET i a 1 b 2 c 3", "OBJECT ENCODING i"), ":3 $9 hashtable")
	if err := other.m.Rebootstrap("another", nil); err != nil {
		t.Fatal(err)
	}
	other.want("founded anew", other.do("HSET j a 1 b 2 c 3", "OBJECT ENCODING j"), ":3 $9 hashtable")
	if got := other.copy().Setting("hash-max-listpack-entries"); got != 2 {
		t.Errorf("its snapshot says %d", got)
	}
	r.want("refused", r.system(system.SettingsSet(system.Value{Name: "nosuch", N: 2})), `-ERR unknown setting "nosuch"`)
}

// Expired fields do not count toward the size limit. Otherwise the encoding would depend on how
// many were already removed.
func TestSmallHashLimitIgnoresExpiredFields(t *testing.T) {
	r := newRig(t)
	r.system(system.SettingsSet(system.Value{Name: "hash-max-listpack-value", N: 1 << 20}, system.Value{Name: system.ActiveExpire, N: 0}))
	for i := range 4 {
		r.do("HSET h stays 1 "+fmt.Sprintf("f%d ", i)+strings.Repeat("x", 600_000), fmt.Sprintf("HPEXPIRE h 1000 FIELDS 1 f%d", i))
		r.now += 2000
	}
	r.want("expired", r.do("HSET h stays 2", "OBJECT ENCODING h"), ":0 $10 listpackex")
	r.want("there", r.do("HSET h a "+strings.Repeat("x", 600_000)+" b "+strings.Repeat("x", 600_000), "OBJECT ENCODING h"), ":2 $9 hashtable")
}
