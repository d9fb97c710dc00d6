package fsm

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
)

// With active expiry off, expired keys stay stored but invisible, and NextDue reports nothing. The
// setting survives a snapshot.
func TestActiveExpire(t *testing.T) {
	r := newRig(t)
	r.do("SET a 1 PX 100", "SET b 1", "HSET h f v g w", "HPEXPIRE h 100 FIELDS 1 f")
	r.want("off", r.system(system.SettingsSet(system.Value{Name: system.ActiveExpire, N: 0})), "+OK")
	if _, ok := r.m.NextDue(); ok {
		t.Error("NextDue reports a deadline although active expiry is off")
	}
	r.now += 1000
	for _, of := range []*Machine{r.m, r.copy()} {
		o := &rig{t: t, m: of, index: r.index, now: r.now}
		before := of.Bytes()
		o.want("gone", o.do("EXISTS a b", "DBSIZE", "HLEN h"), ":1 :2 :1")
		if got := of.Stats(); of.Bytes() != before || got.Expired != 0 {
			t.Errorf("%d bytes, %d before; %d expired", of.Bytes(), before, got.Expired)
		}
		if _, ok := of.NextDue(); ok {
			t.Error("NextDue reports a deadline although active expiry is off")
		}
		o.want("on", o.system(system.SettingsSet(system.Value{Name: system.ActiveExpire, N: 1})), "+OK")
		o.apply()
		if got := of.Stats(); of.Bytes() >= before || got.Expired != 1 {
			t.Errorf("%d bytes, %d before; %d expired, want 1", of.Bytes(), before, got.Expired)
		}
		if _, ok := of.NextDue(); ok {
			t.Error("NextDue still reports a deadline")
		}
	}
}
