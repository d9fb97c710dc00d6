package memnet

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// TestFabric sends 10,000 bytes on a connection that was opened before the fault, and then dials again.
func TestFabric(t *testing.T) {
	const ms = time.Millisecond
	impair := func(i Impairment, healAfter time.Duration) func(*Fabric, *Host, *Host) {
		return func(f *Fabric, from, to *Host) {
			if heal := f.Impair(from, to, i); healAfter > 0 {
				time.AfterFunc(healAfter, heal)
			}
		}
	}
	tests := map[string]struct {
		fault          func(f *Fabric, from, to *Host)
		took           time.Duration
		arrives, dials bool
	}{
		"none":          {impair(Impairment{}, 0), 0, true, true},
		"delay":         {impair(Impairment{Delay: 50 * ms}, 0), 50 * ms, true, true},
		"rate":          {impair(Impairment{Rate: 20000}, 0), 500 * ms, true, true},
		"cut":           {impair(Impairment{Cut: true}, 0), userTimeout, false, false},
		"brief cut":     {impair(Impairment{Cut: true}, 700*ms), 1400 * ms, true, true},
		"large packets": {impair(Impairment{MaxPacket: 1400}, 0), userTimeout, false, true},
		"dropped SYN":   {impair(Impairment{DropSYN: true}, 0), 0, true, false},
		"rejected SYN":  {impair(Impairment{RejectSYN: true}, 0), 0, true, false},
		"pause":         {func(_ *Fabric, _, to *Host) { time.AfterFunc(time.Minute, to.Pause()) }, time.Minute, true, true},
		"kill":          {func(_ *Fabric, from, _ *Host) { from.Kill() }, 0, false, false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := NewFabric(1)
				defer f.Close()
				from, to := f.NewHost(), f.NewHost()
				sender, receiver := connectHosts(t, from, to)
				tt.fault(f, from, to)
				start, data := time.Now(), make([]byte, 10000)
				sender.Write(data)
				_, err := io.ReadFull(receiver, data)
				if took := time.Since(start).Round(ms); took != tt.took || (err == nil) != tt.arrives {
					t.Errorf("got %v after %v, want success %v after %v", err, took, tt.arrives, tt.took)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				if _, err := from.Dial(ctx, "tcp", to.Addr()); (err == nil) != tt.dials {
					t.Errorf("dial: got %v, want success %v", err, tt.dials)
				}
			})
		})
	}
}

func connectHosts(t *testing.T, from, to *Host) (dialed, accepted net.Conn) {
	t.Helper()
	l, err := to.Listen("tcp", to.Addr())
	if err == nil {
		_, err = from.Listen("tcp", from.Addr())
	}
	if err == nil {
		dialed, err = from.Dial(t.Context(), "tcp", to.Addr())
	}
	if err == nil {
		accepted, err = l.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	return dialed, accepted
}
