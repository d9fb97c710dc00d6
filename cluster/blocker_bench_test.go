package cluster

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/entry"
)

// await blocks a client and calls served with its reply.
func (tn *testNode) await(call string, served func(reply []byte)) (cancel func()) {
	return tn.Wait(api.Proposal{
		Proposal: entry.Proposal{Commands: []entry.Command{{Args: words(call)}}}, Proto: 2,
		Done: func(reply []byte, _ error) { served(reply) },
	})
}

// BenchmarkHandOver compares LPUSH to a waiting BRPOP with SET, alone and with many others
// that wait for the same key. One node, which syncs each entry.
func BenchmarkHandOver(b *testing.B) {
	a := benchNode(b)
	b.Run("SET", func(b *testing.B) {
		for b.Loop() {
			a.write(b, "SET k v")
		}
	})
	for _, n := range []int{1, 100, 10_000} {
		b.Run(fmt.Sprintf("%d waiting", n), func(b *testing.B) {
			served := make(chan struct{}, n)
			wait := func() func() { return a.await("BRPOP q 0", func([]byte) { served <- struct{}{} }) }
			var back []func()
			for range n - 1 {
				back = append(back, wait())
			}
			for b.Loop() {
				back = append(back, wait())
				a.write(b, "LPUSH q v")
				<-served
			}
			for _, cancel := range back {
				cancel()
			}
		})
	}
	b.Run("50 pairs", func(b *testing.B) {
		var work sync.WaitGroup
		left := make(chan struct{}, b.N)
		for range b.N {
			left <- struct{}{}
		}
		close(left)
		start := time.Now()
		for i := range 50 {
			work.Go(func() {
				served := make(chan struct{}, 1)
				for range left {
					a.await(fmt.Sprintf("BRPOP q%d 0", i), func([]byte) { served <- struct{}{} })
					a.write(b, fmt.Sprintf("LPUSH q%d v", i))
					<-served
				}
			})
		}
		work.Wait()
		b.ReportMetric(float64(b.N)/time.Since(start).Seconds(), "pairs/s")
	})
}
