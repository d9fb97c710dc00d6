package server

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/server/session"
)

// wantHotKeys matches the reply to HOTKEYS GET, without lengths of strings and with spaces for line
// breaks, against a pattern.
func (c *client) wantHotKeys(pattern string) {
	c.t.Helper()
	reply := regexp.MustCompile(`\$\d+\r\n`).ReplaceAllString(c.call("HOTKEYS GET"), "")
	if reply = strings.TrimSpace(strings.ReplaceAll(reply, "\r\n", " ")); !regexp.MustCompile(pattern).MatchString(reply) {
		c.t.Errorf("got %s\nwant %s", reply, pattern)
	}
}

// The errors are those of Redis 8.8.
func TestHotkeysErrors(t *testing.T) {
	c := newTestServer(t).dial()
	for args, want := range map[string]string{
		"":                                  "METRICS parameter is required",
		"x 1 CPU":                           "METRICS parameter is required",
		"METRICS 1":                         "METRICS count does not match number of metric types provided",
		"METRICS 3 CPU NET CPU":             "METRICS count must be > 0 and <= 2",
		"METRICS 1 x":                       "METRICS no valid metrics passed. Supported: CPU|NET",
		"METRICS 2 NET net":                 "METRICS NET defined more than once!",
		"METRICS 1 CPU NET":                 "syntax error",
		"METRICS 1 CPU COUNT 65":            "COUNT must be between 1 and 64",
		"METRICS 1 CPU DURATION 0":          "DURATION must be between 1 and 1000000",
		"METRICS 1 CPU SAMPLE 2147483648":   "SAMPLE ratio must be positive",
		"METRICS 1 CPU SLOTS 0 1":           "SLOTS count must be between 1 and 16384",
		"METRICS 1 CPU SLOTS 2 1":           "not enough slot numbers provided",
		"METRICS 1 CPU SLOTS 2 1 1":         "duplicate slot number",
		"METRICS 1 CPU SLOTS 1 16384":       "Invalid or out of range slot",
		"METRICS 1 CPU SLOTS 1 1 SLOTS 1 2": "SLOTS parameter already specified",
	} {
		c.roundTrip("HOTKEYS START "+args+"\r\n", "-ERR "+want+"\r\n")
	}
	c.roundTrip("HOTKEYS RESET\r\nHOTKEYS GET\r\nHOTKEYS STOP\r\n", "+OK\r\n$-1\r\n$-1\r\n")
	c.roundTrip("ACL SETUSER u on nopass +echo +hotkeys -hotkeys|start\r\nAUTH u x\r\nHOTKEYS GET\r\nHOTKEYS START\r\n",
		"+OK\r\n+OK\r\n$-1\r\n-NOPERM User u has no permissions to run the 'hotkeys|start' command\r\n")
}

func TestHotkeysChargesKeys(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newTestServer(t).dial()
		c.roundTrip("SET early v\r\nHOTKEYS START METRICS 2 CPU NET DURATION 5\r\n", ok+ok)
		c.roundTrip("SET a 12345\r\nGET a\r\nPING\r\nGET miss\r\nDBSIZE\r\n", ok+bulk("12345")+"+PONG\r\n$-1\r\n:2\r\n") // 31+5, 20+11; 23+5
		c.roundTrip("GET a\r\nEXISTS a b\r\n", bulk("12345")+":1\r\n")                                                   // 20+11; 30+4
		c.roundTrip("MULTI\r\nECHO x\r\nINCR tx\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$1\r\nx\r\n:1\r\n")    // 22+4
		c.roundTrip("WATCH w\r\n", ok)                                                                                   // 22+5
		c.wantCount("INFO hotkeys", "hotkeys-tracking-active:1", 1)
		time.Sleep(time.Minute)
		c.roundTrip("GET late\r\n", "$-1\r\n")
		c.wantHotKeys(`^\*1 \*24 tracking-active :0 sample-ratio :1 selected-slots \*1 \*2 :0 :16383 all-commands-all-slots-us :7 ` +
			`net-bytes-all-commands-all-slots :213 collection-start-time-unix-ms :\d+ collection-duration-ms :5000 ` +
			`total-cpu-time-user-ms :\d+ total-cpu-time-sys-ms :\d+ total-net-bytes :213 by-cpu-time-us \*10 a :3 miss :1 tx :1 w :1 b :0 ` +
			`by-net-bytes \*10 a :115 miss :28 w :27 tx :26 b :17$`)

		c.roundTrip("HOTKEYS START METRICS 1 NET SAMPLE 2 SLOTS 4 15495 3 1 2\r\n", ok)
		c.roundTrip(strings.Repeat("EXISTS a\r\nEXISTS b\r\n", 500), strings.Repeat(":1\r\n:0\r\n", 500))
		c.wantHotKeys(`^\*1 \*26 tracking-active :1 sample-ratio :2 selected-slots \*2 \*2 :1 :3 \*1 :15495 sampled-commands-selected-slots-us :[123]\d\d ` +
			`all-commands-selected-slots-us :500 all-commands-all-slots-us :1000 net-bytes-sampled-commands-selected-slots :\d{4} ` +
			`net-bytes-all-commands-selected-slots :13500 net-bytes-all-commands-all-slots :27000 .* by-net-bytes \*2 a :\d{4}$`)
	})
}

func TestHotkeysCoversAllNodes(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newMesh(t, session.Standalone).dialAll("PING")
		c[0].roundTrip("HOTKEYS START METRICS 1 NET SLOTS 1 1\r\n", "-ERR SLOTS parameter cannot be used in non-cluster mode\r\n")
		c[0].roundTrip("HOTKEYS START METRICS 1 NET COUNT 1\r\n", ok)
		c[1].roundTrip("HOTKEYS START METRICS 1 CPU\r\nHOTKEYS RESET\r\n",
			"-ERR hotkey tracking session already in progress\r\n-ERR hotkey tracking session in progress, stop tracking first\r\n")
		for i := range c { // k is the hottest key on no node
			c[i].roundTrip(fmt.Sprintf("GET k\r\nGET %d\r\nGET %[1]d\r\n", i), strings.Repeat("$-1\r\n", 3))
		}
		c[2].roundTrip("HOTKEYS STOP\r\n", ok)
		c[1].wantHotKeys(`tracking-active :0 .* total-net-bytes :225 by-net-bytes \*2 k :75$`)
		c[1].wantCount("RAFT.NODE HOTKEYS GET", "total-net-bytes\r\n:75", 1)
		c[0].roundTrip("HOTKEYS STOP\r\nHOTKEYS RESET\r\n", "$-1\r\n"+ok)
		c[2].roundTrip("HOTKEYS GET\r\n", "$-1\r\n")
	})
}
