package load

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Pausing is a load of SETs from clients that pause for a random time between two requests. Unlike
// those of a closed loop, they do not arrive together.
type Pausing struct {
	Addr     string
	Conns    int
	MaxPause time.Duration
}

// Run loads the server for the given duration. Each connection sends at least one request.
func (l Pausing) Run(ctx context.Context, duration time.Duration) (Latencies, error) {
	each, errs := make([]Latencies, l.Conns), make([]error, l.Conns)
	end := time.Now().Add(duration)
	var clients sync.WaitGroup
	for i := range l.Conns {
		clients.Go(func() { each[i], errs[i] = l.runClient(ctx, AppendKey(nil, i), end) })
	}
	clients.Wait()
	return slices.Concat(each...), errors.Join(errs...)
}

func (l Pausing) runClient(ctx context.Context, key []byte, end time.Time) (all Latencies, err error) {
	c, err := Dial(ctx, l.Addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	for err == nil && (len(all) == 0 || time.Now().Before(end)) {
		time.Sleep(rand.N(l.MaxPause))
		start := time.Now()
		err = c.Do(wordSet, key, key)
		all = append(all, time.Since(start))
	}
	return all, err
}
