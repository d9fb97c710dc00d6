//go:build linux

// Command soak runs three nodes under mixed traffic with regular failovers, and checks that they
// lose no acknowledged write, hold no other election and leak no resources: make soak. It exits with
// 1 if a check fails.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9/logging"
)

func main() {
	s := &soak{out: os.Stdout}
	binary := flag.String("raftkv", "./raftkv", "the binary to test")
	data := flag.String("data", "", "a directory on a disk for the nodes' data (default: .build)")
	flag.DurationVar(&s.duration, "duration", time.Hour, "how long to run")
	flag.DurationVar(&s.period, "every", time.Minute, "time between failovers")
	flag.IntVar(&s.rate, "rate", 80, "operations per second; most are pipelines of several commands")
	flag.IntVar(&s.keys, "keys", 50_000, "number of string keys")
	flag.Parse()
	logging.Disable() // go-redis logs every refused dial
	if err := s.main(*binary, cmp.Or(*data, ".build")); err != nil {
		fmt.Fprintln(s.out, "FAIL:", err)
		os.Exit(1)
	}
}

// main runs the soak in a new directory, which it keeps only after a failure.
func (s *soak) main(binary, data string) (err error) {
	if flag.NArg() > 0 || min(s.duration, s.period) <= 0 || min(s.rate, s.keys) <= 0 {
		return errors.New("soak takes only flags, with positive values")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if data, err = filepath.Abs(data); err != nil {
		return err
	}
	if err := os.MkdirAll(data, 0o755); err != nil {
		return err
	}
	if s.dir, err = os.MkdirTemp(data, "soak-"); err != nil {
		return err
	}
	// Restarts use a copy, because the binary may be rebuilt during the run.
	s.binary = filepath.Join(s.dir, "raftkv")
	code, err := os.ReadFile(binary)
	if err == nil {
		err = os.WriteFile(s.binary, code, 0o700)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(s.dir))
	}
	if err := s.run(ctx); err != nil {
		return fmt.Errorf("%w\nThe nodes' logs and data are in %s", err, s.dir)
	}
	return os.RemoveAll(s.dir)
}
