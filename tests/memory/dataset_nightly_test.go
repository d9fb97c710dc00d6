//go:build nightly

package memory

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

type writeFunc = func(context.Context, redis.UniversalClient) error

// A dataSet is data that does not compress, and whose values can be computed again.
type dataSet interface {
	load(context.Context, redis.UniversalClient) error
	// change replaces a quarter of the values.
	change(context.Context, redis.UniversalClient) error
	check(context.Context, redis.UniversalClient) error
	// takeRejected returns the number of batches that were repeated since the previous call.
	takeRejected() int64
}

const batchBytes = 512 << 10

// values computes numbered values of one size.
type values struct {
	count, size int
	noise       []byte // more than a compressor's window
	rejected    atomic.Int64
}

func newValues(bytes int64, size int) *values {
	v := &values{count: int(bytes / int64(size)), size: size, noise: make([]byte, 64*mib)}
	_, _ = rand.NewChaCha8([32]byte{}).Read(v.noise) // never fails
	return v
}

func (v *values) value(n int) []byte {
	value := slices.Clone(v.noise[rand.NewPCG(uint64(n), 0).Uint64()%uint64(len(v.noise)-v.size):][:v.size])
	binary.BigEndian.PutUint64(value, uint64(n))
	return value
}

func (v *values) expect(what string, got any, n int) error {
	if text, _ := got.(string); text != string(v.value(n)) {
		return fmt.Errorf("%s has %d bytes that start with %.8q, want value %d", what, len(text), text, n)
	}
	return nil
}

func (v *values) takeRejected() int64 { return v.rejected.Swap(0) }

// retry repeats a batch while it is rejected with OOM, as it may be while a snapshot holds memory.
func (v *values) retry(batch func() ([]redis.Cmder, error)) error {
	for start := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		replies, err := batch()
		oom := isOOM(err) || slices.ContainsFunc(replies, func(c redis.Cmder) bool { return isOOM(c.Err()) })
		if !oom || time.Since(start) > proc.Timeout {
			return err
		}
		v.rejected.Add(1)
	}
}

// inBatches splits a range of numbers among workers, which stop at their first error.
func (v *values) inBatches(from, to, workers int, fn func(from, to int) error) error {
	var next atomic.Int64
	var wg sync.WaitGroup
	errs, size := make([]error, workers), batchBytes/v.size
	for i := range errs {
		wg.Go(func() {
			for errs[i] == nil {
				at := from + int(next.Add(1)-1)*size
				if at >= to {
					return
				}
				errs[i] = fn(at, min(at+size, to))
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// A stringSet is numbered keys. Every fourth gets another value when they change.
type stringSet struct {
	*values
	changed bool
}

func newStringSet(bytes int64, size int) *stringSet {
	return &stringSet{values: newValues(bytes, size)}
}

func (s *stringSet) numberOf(key int) int {
	if s.changed && key%4 == 0 {
		return s.count + key
	}
	return key
}

func (s *stringSet) load(ctx context.Context, c redis.UniversalClient) error {
	return s.write(ctx, c, 1)
}

func (s *stringSet) change(ctx context.Context, c redis.UniversalClient) error {
	s.changed = true
	return s.write(ctx, c, 4)
}

func (s *stringSet) write(ctx context.Context, c redis.UniversalClient, every int) error {
	return s.inBatches(0, (s.count+every-1)/every, 3, func(from, to int) error {
		return s.retry(func() ([]redis.Cmder, error) {
			pipe := c.Pipeline()
			for key := from * every; key < to*every; key += every {
				pipe.Set(ctx, "key:"+strconv.Itoa(key), s.value(s.numberOf(key)), 0)
			}
			return pipe.Exec(ctx)
		})
	})
}

func (s *stringSet) check(ctx context.Context, c redis.UniversalClient) error {
	if keys, err := c.DBSize(ctx).Result(); err != nil || keys != int64(s.count) {
		return fmt.Errorf("%d keys, want %d: %w", keys, s.count, err)
	}
	return s.inBatches(0, s.count, 3, func(from, to int) error {
		pipe := c.Pipeline()
		for key := from; key < to; key++ {
			pipe.Get(ctx, "key:"+strconv.Itoa(key))
		}
		replies, err := pipe.Exec(ctx)
		for i := 0; i < len(replies) && err == nil; i++ {
			err = s.expect(replies[i].Args()[1].(string), replies[i].(*redis.StringCmd).Val(), s.numberOf(from+i))
		}
		return err
	})
}

const queueKey = "queue"

// A queue is a list or a stream of jobs of 1 KiB. Job n has the ID n-1 in a stream.
type queue struct {
	*values
	stream bool
	first  int
}

func newQueue(bytes int64, stream bool) *queue {
	return &queue{values: newValues(bytes, 1<<10), stream: stream}
}

func jobID(n int) string { return strconv.Itoa(n) + "-1" }

func (q *queue) load(ctx context.Context, c redis.UniversalClient) error {
	return q.inBatches(0, q.count, 1, func(from, to int) error { return q.push(ctx, c, from, to) })
}

// push adds all jobs of a batch, or none.
func (q *queue) push(ctx context.Context, c redis.UniversalClient, from, to int) error {
	return q.retry(func() ([]redis.Cmder, error) {
		var jobs []any
		for n := from; n < to; n++ {
			jobs = append(jobs, q.value(n))
		}
		if !q.stream {
			return nil, c.RPush(ctx, queueKey, jobs...).Err()
		}
		pipe := c.TxPipeline()
		for i, job := range jobs {
			pipe.Do(ctx, "XADD", queueKey, jobID(from+i), "job", job)
		}
		return pipe.Exec(ctx)
	})
}

// change consumes the oldest jobs while it adds new ones.
func (q *queue) change(ctx context.Context, c redis.UniversalClient) error {
	return q.inBatches(0, q.count/4, 1, func(from, to int) error {
		var jobs []string
		var err error
		if !q.stream {
			jobs, err = c.LPopCount(ctx, queueKey, to-from).Result()
		} else if jobs, err = q.read(ctx, c, from, to); err == nil {
			err = c.XTrimMinID(ctx, queueKey, jobID(to)).Err()
		}
		if q.first = to; err != nil {
			return err
		}
		return errors.Join(q.expectJobs(jobs, from, to), q.push(ctx, c, q.count+from, q.count+to))
	})
}

func (q *queue) read(ctx context.Context, c redis.UniversalClient, from, to int) (jobs []string, err error) {
	if !q.stream {
		return c.LRange(ctx, queueKey, int64(from-q.first), int64(to-q.first-1)).Result()
	}
	entries, err := c.XRange(ctx, queueKey, jobID(from), jobID(to-1)).Result()
	for _, e := range entries {
		job, _ := e.Values["job"].(string)
		jobs = append(jobs, job)
	}
	return jobs, err
}

func (q *queue) expectJobs(jobs []string, from, to int) (err error) {
	if len(jobs) != to-from {
		return fmt.Errorf("%d jobs from number %d, want %d", len(jobs), from, to-from)
	}
	for i := 0; i < len(jobs) && err == nil; i++ {
		err = q.expect("a job", jobs[i], from+i)
	}
	return err
}

func (q *queue) check(ctx context.Context, c redis.UniversalClient) error {
	length := c.LLen
	if q.stream {
		length = c.XLen
	}
	if jobs, err := length(ctx, queueKey).Result(); err != nil || jobs != int64(q.count) {
		return fmt.Errorf("%d jobs, want %d: %w", jobs, q.count, err)
	}
	return q.inBatches(q.first, q.first+q.count, 2, func(from, to int) error {
		jobs, err := q.read(ctx, c, from, to)
		if err != nil {
			return err
		}
		return q.expectJobs(jobs, from, to)
	})
}
