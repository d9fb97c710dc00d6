//go:build linux

package bench

import (
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

func TestMedianAndPercentile(t *testing.T) {
	var twenty []float64
	for i := range 20 {
		twenty = append(twenty, float64(20-i))
	}
	for _, tt := range []struct {
		name           string
		values         []float64
		median, at95th float64
	}{
		{"none", nil, 0, 0},
		{"one", []float64{4}, 4, 4},
		{"odd", []float64{9, 1, 5}, 5, 9},
		{"even", []float64{4, 1, 3, 2}, 2.5, 4},
		{"twenty", twenty, 10.5, 19},
	} {
		if got := Median(tt.values); got != tt.median {
			t.Errorf("%s: median %v, want %v", tt.name, got, tt.median)
		}
		if got := Percentile(tt.values, 0.95); got != tt.at95th {
			t.Errorf("%s: p95 %v, want %v", tt.name, got, tt.at95th)
		}
	}
	if twenty[0] != 20 {
		t.Error("the values were sorted in place")
	}
}

func TestShapeAppliesTo(t *testing.T) {
	for _, tt := range []struct {
		system string
		shape  shape
		want   bool
	}{
		{peers.RaftKV, shape{"HSET", 50, 16, defaultValueSize}, true},
		{peers.Echo, pipelinedGETs, true},
		{peers.Echo, shape{"HSET", 50, 16, defaultValueSize}, false},
		{peers.Etcd, largeSETs, true},
		{peers.Etcd, pipelinedSETs, false},
		{peers.RedisWait, manyGETs, false},
		{peers.RedisWait, pipelinedSETs, true},
	} {
		if got := tt.shape.appliesTo(tt.system); got != tt.want {
			t.Errorf("%s for %s: got %t, want %t", tt.shape, tt.system, got, tt.want)
		}
	}
}

func TestChoose(t *testing.T) {
	chosen, err := choose([]string{"kill", "bulk"})
	if err != nil || len(chosen) != 2 || chosen[0].name != "bulk" || chosen[1].name != "kill" {
		t.Errorf("%v, %v", chosen, err)
	}
	if chosen, err = choose(nil); err != nil || len(chosen) != len(parts) {
		t.Errorf("%d of %d parts, %v", len(chosen), len(parts), err)
	}
	if _, err = choose([]string{"sett"}); err == nil || !strings.Contains(err.Error(), `no part "sett"`) {
		t.Errorf("unknown part: %v", err)
	}
	for name, fails := range map[string]bool{peers.Etcd: false, peers.RaftKV: true, "etc": true} {
		if err := (&Options{Without: []string{name}}).check(); (err != nil) != fails {
			t.Errorf("without %s: %v", name, err)
		}
	}
}

func TestLongestGap(t *testing.T) {
	from := time.Unix(100, 0)
	at := func(ms ...int) (acks []load.Ack) {
		for _, m := range ms {
			acks = append(acks, load.Ack{At: from.Add(time.Duration(m) * time.Millisecond)})
		}
		return acks
	}
	for _, tt := range []struct {
		name string
		acks []load.Ack
		want time.Duration
	}{
		{"none", nil, 0},
		{"before the signal only", at(-50, -10), 0},
		{"the first", at(-1, 30, 40), 30 * time.Millisecond},
		{"a later one", at(1, 2, 52, 60), 50 * time.Millisecond},
	} {
		if got := longestGap(tt.acks, from); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestP999FiltersBySpan(t *testing.T) {
	from := time.Unix(100, 0)
	var samples []load.Sample
	for i := range 1000 {
		latency := time.Millisecond
		if i%100 == 99 {
			latency = 9 * time.Millisecond
		}
		samples = append(samples, load.Sample{Due: from.Add(time.Duration(i) * time.Millisecond), Latency: latency})
	}
	at := func(ms int) time.Time { return from.Add(time.Duration(ms) * time.Millisecond) }
	for want, spans := range map[float64][]span{0: nil, 1: {{at(0), at(99)}, {at(500), at(550)}}, 9: {{at(0), at(50)}, {at(599), at(600)}}} {
		if got := p999(samples, spans); got != want {
			t.Errorf("got %v ms, want %v", got, want)
		}
	}
}

func TestFilesystemOf(t *testing.T) {
	const mounts = `22 27 0:21 / /proc rw - proc proc rw
27 1 254:0 / / rw,relatime - ext4 /dev/vda rw
30 27 0:30 / /tmp rw shared:5 - tmpfs tmpfs rw
31 27 254:1 / /tmp/with\040space rw - xfs /dev/vdb rw
32 27 254:2 / /mnt rw - btrfs /dev/vdc rw
33 32 0:31 / /mnt rw - overlay overlay rw
`
	for dir, want := range map[string]string{
		"/": "ext4", "/home/x": "ext4", "/tmp": "tmpfs", "/tmp/y": "tmpfs", "/tmpy": "ext4", "/tmp/with space/z": "xfs", "/mnt/a": "overlay",
	} {
		if got := filesystemOf(dir, mounts); got != want {
			t.Errorf("%s is on %s, want %s", dir, got, want)
		}
	}
	if _, err := Filesystem("/dev/shm"); err == nil || !strings.Contains(err.Error(), "tmpfs") {
		t.Errorf("tmpfs was accepted as a disk: %v", err)
	}
}

func TestParseCPU(t *testing.T) {
	got, err := parseCPU("cpu  10 20 30 400 50 6 7 8 9 9\ncpu0 1 2 3 4\n")
	if got.busy != 10+20+30+6+7+8 || got.all != got.busy+400+50 || got.stolen != 8 || err != nil {
		t.Errorf("%+v, %v", got, err)
	}
	if _, err := parseCPU("intr 1 2 3 4 5\n"); err == nil {
		t.Error("malformed input was accepted")
	}
}

func TestWarnings(t *testing.T) {
	for name, tt := range map[string]struct {
		c    Conditions
		want int
	}{
		"as it should be": {Conditions{Rounds: 3, Fdatasync: [2]float64{60, 70}}, 0},
		"busy":            {Conditions{Rounds: 3, Busy: 0.2}, 1},
		"stolen":          {Conditions{Rounds: 3, Steal: 0.2}, 1},
		"quick":           {Conditions{Rounds: 1, Quick: true}, 2},
		"another disk":    {Conditions{Rounds: 3, Fdatasync: [2]float64{60, 200}}, 1},
	} {
		if got := tt.c.Warnings(); len(got) != tt.want {
			t.Errorf("%s: %q, want %d", name, got, tt.want)
		}
	}
}

func TestHypervisor(t *testing.T) {
	for lscpu, want := range map[string]string{
		"Vendor ID:   AuthenticAMD\nHypervisor vendor:   KVM\nVirtualization type: full": "KVM",
		"Vendor ID:   GenuineIntel\nVirtualization:   VT-x":                              "none",
		"Vendor ID:   ARM": "unknown",
	} {
		if got := hypervisorIn(lscpu); got != want {
			t.Errorf("%q: %s, want %s", lscpu, got, want)
		}
	}
}
