//go:build linux

package ann

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// IndexName names the index of RaftKV and the vector set of Redis.
const IndexName = "vectors"

// pipelineDepth is the number of queries in flight.
const pipelineDepth = 16

// Server is an Engine that uses FT.SEARCH on hashes in RaftKV, and a vector set in Redis. The name of a
// hash or element is its ID.
type Server struct {
	peers.Server
	Data *Dataset
	// AwaitIdle waits until the server has finished its background work.
	AwaitIdle func(context.Context, peers.Server) error
}

// Build implements Engine. Its CPU time includes that of storing the vectors durably.
func (s *Server) Build(ctx context.Context) (time.Duration, error) {
	addr, err := s.Addr(ctx)
	if err != nil {
		return 0, err
	}
	m, ef, dim := strconv.Itoa(M), strconv.Itoa(EFConstruction), strconv.Itoa(s.Data.Dim)
	return CPUOf(s, func() error {
		err := load.Feed(ctx, addr, 0, func(yield func([]string) bool) {
			if s.isRaftKV() && !yield([]string{
				"FT.CREATE", IndexName, "SCHEMA", "v", "VECTOR", "HNSW", "10", "TYPE", "FLOAT32", "DIM", dim, "DISTANCE_METRIC", "COSINE", "M", m, "EF_CONSTRUCTION", ef,
			}) {
				return
			}
			for id, blob := range s.Data.Vectors {
				command := []string{"HSET", strconv.Itoa(id), "v", string(blob)}
				if !s.isRaftKV() {
					command = []string{"VADD", IndexName, "FP32", command[3], command[1], "NOQUANT", "M", m, "EF", ef}
				}
				if !yield(command) {
					return
				}
			}
		})
		return errors.Join(err, s.AwaitIdle(ctx, s))
	})
}

// Search implements Engine.
func (s *Server) Search(ctx context.Context, ef int) (ids []int, cpu time.Duration, err error) {
	queries := make([][]any, len(s.Data.Queries))
	for i := range queries {
		queries[i] = s.Query(i, ef)
	}
	replies, cpu, err := Pipeline(ctx, s, queries)
	for _, reply := range replies {
		if s.isRaftKV() {
			reply = reply[1:] // the total
		}
		for _, name := range reply {
			id, parseErr := strconv.Atoi(fmt.Sprint(name))
			ids, err = append(ids, id), errors.Join(err, parseErr)
		}
	}
	return ids, cpu, err
}

// Query returns the command for one of the queries. Redis is cheapest without its search threads.
func (s *Server) Query(i, ef int) []any {
	if !s.isRaftKV() {
		return []any{"VSIM", IndexName, "FP32", s.Data.Queries[i], "COUNT", K, "EF", ef, "NOTHREAD"}
	}
	knn := fmt.Sprintf("*=>[KNN %d @v $q EF_RUNTIME %d]", K, ef)
	return []any{"FT.SEARCH", IndexName, knn, "NOCONTENT", "PARAMS", 2, "q", s.Data.Queries[i], "DIALECT", 2}
}

func (s *Server) isRaftKV() bool { return s.Name() == peers.RaftKV }

// Pipeline sends commands over RESP2, and returns their array replies and the server's CPU time.
func Pipeline(ctx context.Context, s peers.Server, commands [][]any) (replies [][]any, cpu time.Duration, err error) {
	addr, err := s.Addr(ctx)
	if err != nil {
		return nil, 0, err
	}
	client := redis.NewClient(&redis.Options{Addr: addr, Protocol: 2, ReadTimeout: time.Minute, MaxRetries: -1})
	defer client.Close()
	if err := client.Ping(ctx).Err(); err != nil {
		return nil, 0, err
	}
	cpu, err = CPUOf(s, func() error {
		for batch := range slices.Chunk(commands, pipelineDepth) {
			pipe, results := client.Pipeline(), make([]*redis.Cmd, len(batch))
			for i, command := range batch {
				results[i] = pipe.Do(ctx, command...)
			}
			if _, err := pipe.Exec(ctx); err != nil {
				return err
			}
			for _, result := range results {
				reply, err := result.Slice()
				if err != nil || len(reply) == 0 {
					return fmt.Errorf("unexpected reply %v", result.Val())
				}
				replies = append(replies, reply)
			}
		}
		return nil
	})
	return replies, cpu, err
}

// CPUOf returns the CPU time that a server and its children use during fn.
func CPUOf(s peers.Server, fn func() error) (time.Duration, error) {
	before, err := peers.UsageOf(s.PIDs())
	if err == nil {
		err = fn()
	}
	after, usageErr := peers.UsageOf(s.PIDs())
	used := after.Since(before)
	return used.CPU + used.Children, errors.Join(err, usageErr)
}
