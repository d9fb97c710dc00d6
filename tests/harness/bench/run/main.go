//go:build linux

// Command run measures RaftKV and the systems that it is compared with, and writes a report:
// make bench. It exits with 1 if a part failed. A missed goal is a result, not a failure.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/raftkv/raftkv/tests/harness/bench"
	"github.com/raftkv/raftkv/tests/harness/bench/echo"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
	"github.com/raftkv/raftkv/tests/harness/bench/report"
)

// settings holds the command-line flags.
type settings struct {
	bench.Options
	results, data string
}

func main() {
	if addr := os.Getenv(peers.EchoEnv); addr != "" {
		fail(echo.Serve(addr))
	}
	logging.Disable() // go-redis logs every refused dial; the results say what failed
	s, err := parse()
	if err != nil {
		fail(err)
	}
	code, err := s.run()
	if err != nil {
		fail(err)
	}
	os.Exit(code)
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, "bench:", err)
	os.Exit(2)
}

func parse() (*settings, error) {
	s := &settings{Options: bench.Options{Out: os.Stdout}}
	var only, without, flags, shapes, loads string
	var long time.Duration
	var quick bool
	var keys, size int
	var limitMB, dataMB int64
	flag.StringVar(&s.RaftKV, "raftkv", "./raftkv", "the binary to measure")
	flag.StringVar(&s.Baseline, "baseline", "", "another binary to measure, such as an older build")
	flag.StringVar(&flags, "flags", "", "extra flags for all RaftKV nodes, such as \"--io-uring no\"")
	flag.IntVar(&keys, "keys", 0, "number of keys in the parts bulk, stalls and import (default: 3000000) and tiering (default: 524288)")
	flag.IntVar(&size, "size", 0, "bytes per value in the part tiering (default: 4096)")
	flag.StringVar(&shapes, "shapes", "", "comma-separated data of the part collections (default: hash-10k,hash-500k,zset-10k,zset-500k)")
	flag.StringVar(&loads, "loads", "", "comma-separated loads of the part collections (default: fit-read,fit-write,read,write)")
	flag.Int64Var(&limitMB, "limit-mb", 0, "memory limit in MiB in the part collections (default: 256)")
	flag.Int64Var(&dataMB, "data-mb", 0, "MiB of data in the part collections (default: three times the limit)")
	flag.StringVar(&s.Slow, "slow", "", "the same binary, built with the tag slowdisk")
	flag.StringVar(&s.JSONModule, "json-module", "", "absolute path of valkey-json's library, for the part documents")
	flag.StringVar(&s.SeriesModule, "series-module", "", "absolute path of RedisTimeSeries's library, for the part timeseries")
	flag.StringVar(&s.RaftModule, "raft-module", "", "absolute path of RedisRaft's library, for the part redisraft")
	flag.StringVar(&s.BloomModule, "bloom-module", "", "absolute path of RedisBloom's library, for the part documents")
	flag.DurationVar(&long, "long", 0, "duration of each load (default: 200ms for multiplexed, 350ms for requests, 1s for throughput and redisraft, 2s for collections, 4s for tiering, otherwise 1.5s)")
	flag.StringVar(&only, "only", "", "comma-separated parts to run:\n"+list())
	flag.StringVar(&without, "without", "", "comma-separated systems to leave out: "+strings.Join(bench.Systems[2:], ","))
	flag.IntVar(&s.Rounds, "rounds", 0, "number of rounds (default: 7 for throughput, redisraft, requests, serial, deployed, bulk, stalls, import, distance, multiplexed and search, otherwise 3)")
	flag.BoolVar(&quick, "quick", false, "small sizes, for development")
	flag.StringVar(&s.results, "results", "tests/harness/bench/results", "parent directory for the results")
	flag.StringVar(&s.data, "data", "", "directory on a disk for the servers' data (default: that of the results)")
	flag.Parse()
	if flag.NArg() > 0 {
		return nil, fmt.Errorf("unknown argument %q", flag.Arg(0))
	}
	if s.Rounds < 0 || long < 0 || keys < 0 || size < 0 || limitMB < 0 || dataMB < 0 || size > 1<<20 {
		return nil, errors.New("-rounds, -long, -keys, -size, -limit-mb and -data-mb must not be negative, and -size is at most 1048576")
	}
	comma := func(r rune) bool { return r == ',' }
	s.Only, s.Without = strings.FieldsFunc(only, comma), strings.FieldsFunc(without, comma)
	s.Flags, s.Scale = strings.Fields(flags), bench.FullScale
	if quick {
		s.Scale = bench.QuickScale
	}
	collections := &s.Scale.Collections
	collections.Shapes, collections.Loads = strings.FieldsFunc(shapes, comma), strings.FieldsFunc(loads, comma)
	if limitMB > 0 {
		collections.Memory, collections.Data = limitMB<<20, 3*limitMB<<20
	}
	if dataMB > 0 {
		collections.Data = dataMB << 20
	}
	if long > 0 {
		collections.Turn = long
		s.Scale.Long, s.Scale.Turn, s.Scale.Brief, s.Scale.Multiplexed, s.Scale.Tiering.Turn = long, long, long, long, long
	}
	if keys > 0 {
		s.Scale.Bulk, s.Scale.Tiering.Keys = keys, keys
	}
	if size > 0 {
		s.Scale.Tiering.Size = size
	}
	return s, nil
}

func list() string {
	var text strings.Builder
	for _, p := range bench.PartNames() {
		fmt.Fprintf(&text, "%-12s %s\n", p[0], p[1])
	}
	return text.String()
}

func (s *settings) run() (code int, err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := s.prepare(); err != nil {
		return 0, err
	}
	s.Save = func(res *bench.Results) {
		if err := report.Write(s.dirOf(res), res); err != nil {
			fmt.Fprintln(os.Stderr, "bench:", err)
		}
	}
	res, err := bench.Run(ctx, s.Options)
	if err = errors.Join(err, os.RemoveAll(s.Work)); err != nil {
		return 0, err
	}
	dir := s.dirOf(res)
	if err := report.Write(dir, res); err != nil {
		return 0, err
	}
	report.Text(s.Out, res)
	fmt.Fprintf(s.Out, "\nwritten to %s\n", dir)
	if len(res.Failed) > 0 {
		return 1, nil
	}
	return 0, nil
}

// dirOf returns the directory of a run's report.
func (s *settings) dirOf(res *bench.Results) string {
	return filepath.Join(s.results, res.Conditions.Started.Format("20060102-150405")+"-"+res.Conditions.Commit)
}

// prepare creates the data directory and locates the binaries.
func (s *settings) prepare() (err error) {
	if s.data == "" {
		s.data = s.results
	}
	for _, dir := range []string{s.results, s.data} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	for _, binary := range []*string{&s.RaftKV, &s.Baseline} {
		if *binary == "" {
			continue
		}
		if *binary, err = filepath.Abs(*binary); err != nil {
			return err
		}
		if _, err := os.Stat(*binary); err != nil {
			return err
		}
	}
	if s.Self, err = os.Executable(); err != nil {
		return err
	}
	if s.data, err = filepath.Abs(s.data); err != nil {
		return err
	}
	s.Work, err = os.MkdirTemp(s.data, "data-")
	return err
}
