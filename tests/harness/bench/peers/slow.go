//go:build linux

package peers

import (
	"context"
	_ "embed"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
)

// slowDiskEnv sets the added sync latency of a RaftKV built with the slowdisk tag.
const slowDiskEnv = "RAFTKV_SLOW_DISK"

var (
	//go:embed slow/preload.c
	preloadSource string
	//go:embed slow/wrapper.c
	wrapperSource string
)

// preload compiles the library that adds Options.Delay to a C program's fsyncs, and returns the
// environment entry that loads it.
func (p *processes) preload(ctx context.Context) (string, error) {
	path, err := p.compile(ctx, preloadSource, "slow.so", "-shared", "-fPIC")
	return "LD_PRELOAD=" + path, err
}

// wrapper compiles the launcher that adds Options.Delay to the fsyncs of the command it runs.
func (p *processes) wrapper(ctx context.Context) (string, error) {
	return p.compile(ctx, wrapperSource, "slow", "-pthread")
}

func (p *processes) compile(ctx context.Context, source, name string, flags ...string) (path string, err error) {
	cc, err := Find("cc")
	if err != nil {
		return "", err
	}
	if path, err = filepath.Abs(filepath.Join(p.opts.Dir, name)); err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, cc, append(flags, "-O2", fmt.Sprintf("-DDELAY_NS=%d", p.opts.Delay.Nanoseconds()), "-o", path, "-x", "c", "-")...)
	cmd.Stdin = strings.NewReader(source)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("cc: %w: %s", err, out)
	}
	return path, nil
}
