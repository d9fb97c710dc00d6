package server

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

func (f *fake) Freshness(time.Duration) (api.Freshness, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return api.Freshness{Age: f.age, Then: f.now, Now: f.now}, nil
}

func (f *fake) Used(int, []byte) {}

func (f *fake) QueryReplicaAcks(_ context.Context, index uint64, _ int) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if index > f.stored {
		return 0, nil
	}
	return f.holders, nil
}
