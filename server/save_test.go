package server

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

func TestSave(t *testing.T) {
	s := newTestServer(t)
	begun, end := make(chan struct{}), make(chan error)
	s.fake.set(func(f *fake) {
		f.admin = func(what string, _ ...string) error {
			if what != "snapshot" {
				t.Errorf("asked for %s", what)
			}
			begun <- struct{}{}
			return <-end
		}
	})
	c := s.dial()
	c.roundTrip("BGSAVE foo\r\n", "-ERR syntax error\r\n")
	c.roundTrip("BGSAVE\r\n", "+Background saving started\r\n")
	<-begun
	c.roundTrip("BGSAVE schedule\r\n", "-ERR Background save already in progress\r\n")
	c.roundTrip("SAVE\r\n", "-ERR Background save already in progress\r\n")
	info := func(name string) string { return infoFields(t, s, "persistence")[name] }
	if info("rdb_bgsave_in_progress") != "1" {
		t.Error("not running")
	}
	end <- errors.New("disk full")
	until(t, "the end", func() bool { return info("rdb_bgsave_in_progress") == "0" })
	if info("rdb_last_bgsave_status") != "err" {
		t.Error("the failure is not kept")
	}
	c.send("SAVE\r\n")
	<-begun
	end <- nil
	c.expect("+OK\r\n")
	if info("rdb_bgsave_in_progress") != "0" || info("rdb_last_bgsave_status") != "ok" {
		t.Error("running or failed")
	}
	if got := info("rdb_last_save_time"); got != fmt.Sprint(s.shared.Started.Unix()) {
		t.Errorf("last save: %s", got)
	}
}

func TestSnapshotTimeoutGrowsWithTheData(t *testing.T) {
	simulate(t, testSnapshotTimeoutGrowsWithTheData)
}

func testSnapshotTimeoutGrowsWithTheData(t *testing.T) {
	s := newTestServer(t)
	s.fake.set(func(f *fake) { f.admin = func(string, ...string) error { return nil } })
	c := s.dial()
	timeout := func() time.Duration {
		c.roundTrip("RAFT.SNAPSHOT\r\n", "+OK\r\n")
		return time.Duration(s.fake.snapshotTimeout.Load())
	}
	empty := timeout()
	c.roundTrip("SETRANGE large 31999999 x\r\n", ":32000000\r\n")
	if got := timeout(); got < empty+20*time.Second {
		t.Errorf("the timeout is %s without data and %s with 32 MB", empty, got)
	}
}

func TestShutdownCommand(t *testing.T) {
	stopped := make(chan struct{}, 1)
	s := newTestServer(t, func(o *Options) { o.Stop = func() { stopped <- struct{}{} } })
	c := s.dial()
	for _, tt := range []struct{ in, want string }{
		{"SHUTDOWN foo", "-ERR syntax error\r\n"},
		{"SHUTDOWN NOSAVE SAVE", "-ERR syntax error\r\n"},
		{"SHUTDOWN ABORT NOW", "-ERR syntax error\r\n"},
		{"SHUTDOWN ABORT", "-ERR No shutdown in progress.\r\n"},
	} {
		c.roundTrip(tt.in+"\r\n", tt.want)
	}
	s.fake.set(func(f *fake) { f.admin = func(string, ...string) error { return errors.New("disk full") } })
	c.roundTrip("SHUTDOWN SAVE\r\n", "-ERR Errors trying to SHUTDOWN. Check logs.\r\n")
	select {
	case <-stopped:
		t.Error("server stopped unexpectedly")
	default:
	}
	for _, line := range []string{"SHUTDOWN SAVE FORCE", "SHUTDOWN", "shutdown nosave now force"} {
		c := s.dial()
		c.send(line + "\r\n")
		c.expectEOF()
		<-stopped
	}
	other := newTestServer(t)
	other.dial().roundTrip("SHUTDOWN\r\n", "-"+string(errCannotStop)+"\r\n")
}
