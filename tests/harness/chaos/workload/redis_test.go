//go:build linux

package workload

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// redisNode starts a real Redis that owns all slots and returns a Place next to it.
func redisNode(t *testing.T) Place {
	t.Helper()
	n, err := twoSides()
	if err != nil {
		t.Fatal(err)
	}
	lastPort++
	ln, err := n.Side(0).Listen(lastPort)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	addr := fmt.Sprintf("%s:%d", n.Side(0).Host(), lastPort)
	host, bus, _ := net.SplitHostPort(ports.Free(t)) // or the bus is on port 10000
	srv := realredis.Followed.Run(t, "--cluster-enabled", "yes", "--bind", host, "--cluster-port", bus,
		"--cluster-announce-ip", n.Side(0).Host(), "--cluster-announce-port", fmt.Sprint(lastPort))
	c := srv.Client(t)
	ask := func(line string) error {
		if reply, err := c.Do(bytes.Fields([]byte(line))); err != nil || reply[0] != '+' {
			return fmt.Errorf("%s: %q, %v", line, reply, err)
		}
		return nil
	}
	if err := ask("CLUSTER ADDSLOTSRANGE 0 16383"); err != nil {
		t.Fatal(err)
	}
	proc.Eventually(t, time.Minute, "a write", func() error { return ask("SET key value") })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go forward(c, srv.Socket)
		}
	}()
	return Place{Side: n.Side(0), Own: addr, Forward: addr, Addrs: []string{addr}, Names: map[string]string{addr: "node1"}}
}

// forward proxies a client to a Unix socket.
func forward(client net.Conn, socket string) {
	defer client.Close()
	server, err := net.Dial("unix", socket)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		_, _ = io.Copy(client, server)
		client.Close()
	}()
	_, _ = io.Copy(server, client)
}

// A fault-free Redis must pass all delivery checks, and blocked clients must actually be served.
func TestRedisPasses(t *testing.T) {
	p := redisNode(t)
	rec := NewRecorder(check.NewHistory(check.Meta{}))
	workloads := []check.Workload{check.Queue, check.Groups, check.Messages, check.Cached, check.ListAppend, check.Locks, check.Limits}
	pool := Start(rec, Options{Seed: 1, Places: []Place{p, p, p}, Workloads: workloads, Each: 2, Pace: 10 * time.Millisecond})
	quiet := check.Fault{Kind: check.Quiet, From: rec.History.Now()}
	time.Sleep(4 * time.Second)
	proc.Eventually(t, proc.Timeout, "a busy machine catches up", func() error { return checkResults(rec.History.Ops()) })
	quiet.To = rec.History.Now()
	pool.Stop()
	rec.History.AddFault(quiet)

	final := check.Final{}
	s := NewSession(rec, p, Plain)
	defer s.Close()
	for key, w := range rec.Keys() {
		op := s.Do(context.Background(), check.Op{Workload: w, Kind: Reading(w), Key: key})
		if op.Outcome != check.OK {
			t.Fatal(op)
		}
		final[key] = op.Result
	}
	rec.History.SetFinal("node1", final)
	report := check.Check(context.Background(), rec.History, time.Minute)
	t.Log(report.Summary())
	if !report.OK() || len(report.Deliveries) != len(workloads)-1 {
		t.Error("the checkers rejected a real Redis")
	}
	for text, times := range rec.Unexplained() {
		t.Errorf("%d times %s", times, text)
	}
}

// checkResults returns an error unless each kind of operation has had a result.
func checkResults(ops []check.Op) error {
	results := map[check.Kind]int{}
	for _, op := range ops {
		if op.Outcome == check.OK && !op.Result.Nil && (op.Kind != check.Listen || len(op.Result.List) > 0) {
			results[op.Kind]++
		}
	}
	for _, kind := range []check.Kind{check.Pop, check.Move, check.Deliver, check.Tail, check.Claim, check.Ack, check.Listen, check.Recall, check.Lock, check.Extend, check.Unlock, check.Admit, check.Txn} {
		if results[kind] == 0 {
			return fmt.Errorf("no %s ever got anything", kind)
		}
	}
	return nil
}
