//go:build linux

// Command moving benchmarks backups, restores and imports against the equivalent Redis operations
// on the same data. It is run by make bench-backup.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/raftkv/raftkv/tests/harness/bench"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

func main() {
	m := &measurement{ctx: context.Background(), figures: make(map[string][]float64), peaks: make(map[string]int64)}
	flag.IntVar(&m.keys, "keys", 1_000_000, "number of string keys")
	flag.IntVar(&m.size, "size", 100, "size of each value in bytes")
	flag.IntVar(&m.nodes, "nodes", 3, "number of nodes per cluster")
	rounds := flag.Int("rounds", 3, "number of rounds")
	data := flag.String("data", "", "a directory on a disk for all files (default: one in .build)")
	flag.Parse()
	if err := m.run(cmp.Or(*data, ".build"), *rounds); err != nil {
		fmt.Fprintln(os.Stderr, "moving:", err)
		os.Exit(1)
	}
	m.print(*rounds)
}

func (m *measurement) run(data string, rounds int) (err error) {
	if err := os.MkdirAll(data, 0o755); err != nil {
		return err
	}
	if m.dir, err = os.MkdirTemp(data, "moving"); err != nil {
		return err
	}
	defer os.RemoveAll(m.dir)
	if m.dir, err = filepath.Abs(m.dir); err != nil {
		return err
	}
	if err := proc.BuildTo(m.path("raftkv")); err != nil {
		return err
	}
	if err := m.makeFile(); err != nil {
		return err
	}
	for range rounds {
		if err := m.round(); err != nil {
			return err
		}
	}
	return nil
}

// rows lists the figures in output order, each with its baseline.
var rows = [][2]string{
	{redisFetch, ""}, {backup, redisFetch}, {fetch, redisFetch},
	{redisLoad, ""}, {restore, redisLoad}, {start, redisLoad}, {importFile, redisLoad}, {importLive, redisLoad},
	{redisQuiet, ""}, {redisBusy, redisQuiet}, {quiet, ""}, {busy, quiet}, {cutOver, ""},
}

func (m *measurement) print(rounds int) {
	fmt.Printf("\n%d keys of %d bytes, a file of %d MB, %d nodes, medians of %d rounds\n\n", m.keys, m.size, m.fileSize/1e6, m.nodes, rounds)
	fmt.Println("| | figure | ratio | lowest and highest ratio | the command's peak memory |\n|---|--:|--:|--:|--:|")
	for _, row := range rows {
		var ratios []float64
		for i, base := range m.figures[row[1]] {
			ratios = append(ratios, m.figures[row[0]][i]/base)
		}
		ratio, peak := " | ", ""
		if ratios != nil {
			ratio = fmt.Sprintf("%.2f | %.2f to %.2f", bench.Median(ratios), slices.Min(ratios), slices.Max(ratios))
		}
		if m.peaks[row[0]] > 0 {
			peak = fmt.Sprint(m.peaks[row[0]]/1e6, " MB")
		}
		fmt.Printf("| %s | %.2f | %s | %s |\n", row[0], bench.Median(m.figures[row[0]]), ratio, peak)
	}
}
