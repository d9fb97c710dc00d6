package gctune

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

const (
	mib     = 1 << 20
	v2Mount = "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n"
)

// cgroupFiles returns a root directory for a process in the given cgroups. files alternates between
// paths below /sys/fs/cgroup and their contents.
func cgroupFiles(membership, mounts string, files ...string) fstest.MapFS {
	root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(membership + "\n")}, "proc/self/mountinfo": {Data: []byte(mounts)}}
	for i := 0; i < len(files); i += 2 {
		root["sys/fs/cgroup/"+files[i]] = &fstest.MapFile{Data: []byte(files[i+1] + "\n")}
	}
	return root
}

func TestCgroupLimit(t *testing.T) {
	const v1Mount = "40 36 0:36 /docker/c /sys/fs/cgroup/my\\040memory rw - cgroup cgroup rw,memory\n" + v2Mount
	const v1 = "4:memory:/docker/c\n0::/"
	for _, tt := range []struct {
		name string
		root fstest.MapFS
		want int64
	}{
		{"no cgroups", fstest.MapFS{}, noLimit},
		{"no limit", cgroupFiles("0::/", v2Mount, "memory.max", "max", "memory.high", "max"), noLimit},
		{"container", cgroupFiles("0::/", v2Mount, "memory.max", "900", "memory.high", "max"), 900},
		{"high only", cgroupFiles("0::/a/b", v2Mount, "a/b/memory.max", "max", "a/b/memory.high", "700"), 700},
		{"high below max", cgroupFiles("0::/a/b", v2Mount, "a/b/memory.max", "900", "a/b/memory.high", "700"), 700},
		{"high above max", cgroupFiles("0::/a/b", v2Mount, "a/b/memory.max", "900", "a/b/memory.high", "950"), 900},
		{"high of 0", cgroupFiles("0::/", v2Mount, "memory.max", "900", "memory.high", "0"), 900},
		{"high of a parent", cgroupFiles("0::/a/b", v2Mount, "a/b/memory.max", "900", "a/memory.high", "600", "a/c/memory.high", "5"), 600},
		{"outside the namespace", cgroupFiles("0::/../a", v2Mount, "memory.max", "900"), noLimit},
		{"version 1", cgroupFiles(v1, v1Mount, "my memory/memory.limit_in_bytes", "800", "memory.high", "5"), 800},
		{"version 1 parent", cgroupFiles(v1, v1Mount, "my memory/memory.limit_in_bytes", "9223372036854771712",
			"my memory/memory.stat", "rss 1\nhierarchical_memory_limit 500\nhierarchical_memsw_limit 600"), 500},
		{"mount of another cgroup", cgroupFiles("4:memory:/docker/cc", v1Mount, "my memory/memory.limit_in_bytes", "800"), noLimit},
	} {
		c := cgroup{root: tt.root}
		if got, err := c.limit(); got != tt.want || err != nil {
			t.Errorf("%s: got %d, %v; want %d", tt.name, got, err, tt.want)
		}
	}
}

func TestLowestLimitCounts(t *testing.T) {
	for _, tt := range []struct{ cgroup, machine, total, usable int64 }{
		{0, 0, 0, 0},
		{0, 1000, 1000, 900},
		{1000, 0, 1000, 944},
		{1000, 8000, 1000, 944},
		{990, 1000, 990, 900},
		{8000, 1000, 1000, 900},
	} {
		l := SoftLimiter{cgroup: cgroup{root: cgroupFiles("0::/", v2Mount, "memory.max", fmt.Sprint(tt.cgroup*mib))}, configured: noLimit}
		l.machine = func() (uint64, error) {
			if tt.machine == 0 {
				return 0, errors.New("unknown")
			}
			return uint64(tt.machine * mib), nil
		}
		if got, _ := l.read(); got != (Limit{tt.total * mib, tt.usable * mib}) {
			t.Errorf("%+v: got %d, %d", tt, got.Total/mib, got.Usable/mib)
		}
	}
}

func TestLimitFollowsTheCgroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const soft = 600 * mib
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(soft))
		root := cgroupFiles("0::/a", v2Mount, "a/memory.max", fmt.Sprint(400*mib), "b/memory.max", fmt.Sprint(300*mib))
		l := NewSoftLimiter(root, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ticks, reported := make(chan struct{}), l.Limit()
		go l.Watch(ctx, func(time.Duration) <-chan struct{} { return ticks }, func(limit Limit) { reported = limit })
		for _, step := range []struct {
			file string
			text any
			want Limit
		}{
			{"sys/fs/cgroup/a/memory.high", "max", Limit{400 * mib, 368 * mib}},
			{"sys/fs/cgroup/a/memory.max", 500 * mib, Limit{500 * mib, 464 * mib}},
			{"sys/fs/cgroup/a/memory.high", 200 * mib, Limit{200 * mib, 176 * mib}},
			{"sys/fs/cgroup/a/memory.high", "unreadable", Limit{200 * mib, 176 * mib}},
			{"proc/self/cgroup", "0::/b", Limit{300 * mib, 272 * mib}},
			{"sys/fs/cgroup/b/memory.max", "max", Limit{soft, soft}}, // GOMEMLIMIT is never exceeded
		} {
			root[step.file] = &fstest.MapFile{Data: fmt.Appendln(nil, step.text)}
			ticks <- struct{}{}
			synctest.Wait()
			if got := debug.SetMemoryLimit(-1); reported != step.want || got != step.want.Usable {
				t.Errorf("with %v in %s: got %+v and a soft limit of %d, want %+v", step.text, step.file, reported, got, step.want)
			}
		}
	})
}

func TestCyclesAndMeasure(t *testing.T) {
	const size = 16 << 20
	cycles := Cycles(t.Context())
	kept = make([]byte, size)
	defer func() { kept = nil }()
	before := Measure()
	Collect()
	<-cycles
	if h := Measure(); h.Cycles <= before.Cycles || h.Live < size || h.Objects < size || h.Runtime <= 0 {
		t.Errorf("got %+v, after %+v", h, before)
	}
}
