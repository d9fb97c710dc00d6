//go:build integration

package memory

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The data consists of strings of 50 to 1,949 bytes, and of one hash with a field of 200 bytes for
// every other string, which holds a tenth of the data.
const (
	minValue, valueSpread = 50, 1900
	fieldSize             = 200
	keysPerFill           = 2000
	writesPerPipeline     = 500
)

// fillScript creates keys from slices of ARGV[2], so that little goes through the log.
var fillScript = fmt.Sprintf(`
local first, noise = tonumber(ARGV[1]), ARGV[2]
for i = first, first + %d - 1 do
  local at = i * 7919 %% (#noise - %[2]d - %[3]d) + 1
  redis.call('SET', 'key:' .. i, noise:sub(at, at + %[2]d - 1 + i * 613 %% %[3]d))
  if i %% 2 == 0 then redis.call('HSET', 'hash', i, noise:sub(at, at + %[4]d - 1)) end
end
return 1`, keysPerFill, minValue, valueSpread, fieldSize)

// noise returns incompressible bytes.
func noise(size int) []byte {
	b := make([]byte, size)
	for i := range b {
		b[i] = byte(rand.Uint32())
	}
	return b
}

// A load writes to a cluster's leader.
type load struct {
	client *redis.Client
	noise  []byte
	keys   int

	written, rejected atomic.Int64 // rejected counts OOM errors
	longest           atomic.Int64 // duration of the slowest pipeline
}

func newLoad(t *testing.T, leader *proc.Node) *load {
	client := redis.NewClient(&redis.Options{Addr: leader.RESP, MaxRetries: -1, DisableIdentity: true, ReadTimeout: longTimeout})
	t.Cleanup(func() { client.Close() })
	return &load{client: client, noise: noise(mib)}
}

// addKeys adds keysPerFill keys.
func (l *load) addKeys(ctx context.Context) error {
	err := l.client.Eval(ctx, fillScript, nil, l.keys, l.slice(128<<10)).Err()
	if err == nil {
		l.keys += keysPerFill
	}
	return err
}

func (l *load) slice(size int) []byte { return l.noise[rand.IntN(len(l.noise)-size):][:size] }

// overwrite sends one pipeline that gives random strings new sizes and changes random fields.
func (l *load) overwrite(ctx context.Context) error {
	pipe := l.client.Pipeline()
	for range writesPerPipeline / 2 {
		pipe.Set(ctx, fmt.Sprint("key:", rand.IntN(l.keys)), l.slice(minValue+rand.IntN(valueSpread)), 0)
		pipe.HSet(ctx, "hash", rand.IntN(l.keys)&^1, l.slice(fieldSize))
	}
	return l.exec(ctx, pipe)
}

// exec runs a pipeline and counts its results. It returns any error other than OOM.
func (l *load) exec(ctx context.Context, pipe redis.Pipeliner) error {
	start := time.Now()
	cmds, _ := pipe.Exec(ctx)
	l.longest.Store(max(l.longest.Load(), int64(time.Since(start))))
	for _, cmd := range cmds {
		switch err := cmd.Err(); {
		case err == nil:
			l.written.Add(1)
		case isOOM(err):
			l.rejected.Add(1)
		default:
			return err
		}
	}
	return nil
}

// background overwrites up to perSecond keys and fields until stop is called.
func (l *load) background(t *testing.T, perSecond int) (stop func()) {
	quit, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(time.Second * writesPerPipeline / time.Duration(perSecond))
		defer tick.Stop()
		for {
			if err := l.overwrite(context.Background()); err != nil {
				t.Errorf("overwrite: %v", err)
				return
			}
			select {
			case <-tick.C:
			case <-quit:
				return
			}
		}
	}()
	return func() { close(quit); <-done }
}

func isOOM(err error) bool { return redis.HasErrorPrefix(err, "OOM") }
