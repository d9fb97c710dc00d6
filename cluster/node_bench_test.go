package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/uring"
	"github.com/raftkv/raftkv/fsm/entry"
)

// benchNode is a cluster of one that has been written to.
func benchNode(b *testing.B) *testNode {
	b.Helper()
	uring.SetMode(uring.RingOrWorker) // TestMain turns it off
	a := &testNode{dir: b.TempDir() + "/n1", addr: "127.0.0.1:0", wall: time.Now, wait: 5 * time.Second, production: true}
	a.run(b, "n1")
	a.write(b, "SET k v")
	return a
}

// BenchmarkWrite runs one SET after another. It measures the cost of a proposal without
// the disk.
func BenchmarkWrite(b *testing.B) {
	a := benchNode(b)
	cmds := []entry.Command{{Args: words("SET k v")}}
	done := make(chan error, 1)
	answer := func(_ []byte, err error) { done <- err }
	b.ReportAllocs()
	for b.Loop() {
		a.Submit([]api.Proposal{{Proposal: entry.Proposal{Commands: cmds}, Proto: 2, Done: answer}})
		if err := <-done; err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkRead runs one read barrier after another, in a cluster of one.
func BenchmarkRead(b *testing.B) {
	a := benchNode(b)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := a.ReadBarrier(context.Background()); err != nil {
			b.Fatal(err)
		}
	}
}
