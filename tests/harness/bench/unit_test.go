//go:build linux

package bench

import (
	"context"
	"io"
	"net"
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

func rounds(perSecond ...float64) (all []Round) {
	for _, p := range perSecond {
		all = append(all, Round{PerSecond: p})
	}
	return all
}

// Ratios compare adjacent rounds, so a machine that slows down mid-run must not change them.
func TestRatioComparesAdjacentRounds(t *testing.T) {
	ours := &ShapeResult{Rounds: rounds(100, 50, 10)}
	theirs := &ShapeResult{Rounds: rounds(200, 100, 20)}
	if got, ok := ours.Ratio(theirs); got != 0.5 || !ok {
		t.Errorf("%v, %t, want 0.5", got, ok)
	}
	for name, other := range map[string]*ShapeResult{"missing": nil, "without rounds": {}} {
		if _, ok := ours.Ratio(other); ok {
			t.Errorf("got a ratio to a result that is %s", name)
		}
	}
}

func TestShapes(t *testing.T) {
	scale := FullScale
	seen := map[string]bool{}
	parts := map[string]int{}
	for _, s := range scale.shapes() {
		if seen[s.Name] {
			t.Errorf("two shapes are called %s", s.Name)
		}
		seen[s.Name] = true
		parts[s.Part]++
	}
	for _, want := range []struct {
		part  string
		count int
	}{{"set", 5}, {"get", 5}, {"mix", 2}, {"types", len(typedLoads)}, {"large", 2}} {
		if parts[want.part] != want.count {
			t.Errorf("%s has %d shapes, want %d", want.part, parts[want.part], want.count)
		}
	}
	for _, tt := range []struct {
		system, shape string
		want          bool
	}{
		{peers.RaftKV, "ZADD c=50 P=16", true},
		{peers.Echo, "GET c=50 P=128", true},
		{peers.Echo, "INCR c=50 P=16", false},
		{peers.RedisEverysec, "HSET c=50 P=16", false},
		{peers.Etcd, "SET c=200 P=1", true},
		{peers.Etcd, "SET 1 MB c=4 P=1", true},
		{peers.Etcd, "SET c=50 P=16", false},
		{peers.Etcd, "MIX c=50 P=1", false},
		{peers.RedisEverysec, "GET c=50 P=1", false},
		{peers.RedisEverysec, "MIX c=50 P=1", true},
	} {
		for _, s := range scale.shapes() {
			if s.Name == tt.shape && s.appliesTo(tt.system) != tt.want {
				t.Errorf("%s for %s: %t", tt.shape, tt.system, !tt.want)
			}
		}
		if !seen[tt.shape] {
			t.Errorf("there is no shape %s", tt.shape)
		}
	}
}

func TestShapeDescription(t *testing.T) {
	for want, s := range map[string]Shape{
		"SET, 1 client": {Command: "SET", Conns: 1, Pipeline: 1, Size: 64},
		"90 % GET, 10 % SET, 50 clients, pipelines of 16": {Command: mix, Conns: 50, Pipeline: 16, Size: 64},
		"SET of 1 MB, 4 clients":                          {Command: "SET", Conns: 4, Pipeline: 1, Size: 1 << 20},
	} {
		if got := s.Description(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestChoose(t *testing.T) {
	chosen, err := choose([]string{"term", "set"})
	if err != nil || len(chosen) != 2 || chosen[0].name != "set" || chosen[1].name != "term" {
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

func TestDistributionFiltersBySpan(t *testing.T) {
	from := time.Unix(100, 0)
	var samples []load.Sample
	for i := range 1000 {
		latency := time.Millisecond
		if i%100 == 99 {
			latency = 9 * time.Millisecond
		}
		samples = append(samples, load.Sample{Due: from.Add(time.Duration(i) * time.Millisecond), Latency: latency})
	}
	d := distribution(samples, []span{{from, from.Add(150 * time.Millisecond)}, {from.Add(500 * time.Millisecond), from.Add(550 * time.Millisecond)}})
	if d.Count != 200 || d.P50 != 1 || d.P99 != 1 || d.P999 != 9 || d.Max != 9 || len(d.Curve) != len(Quantiles) {
		t.Errorf("%+v", d)
	}
	if none := distribution(samples, nil); none.Count != 0 || none.Max != 0 {
		t.Errorf("of no span: %+v", none)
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

func TestDelaysThatCannotBeAdded(t *testing.T) {
	one := []time.Duration{time.Millisecond}
	for want, o := range map[string]Options{
		"from 0 to 50ms":      {Slow: "x", Delays: []time.Duration{time.Second}},
		"twice":               {Slow: "x", Delays: []time.Duration{0, 0}},
		"only the part disks": {Slow: "x", Delays: one, Only: []string{"set"}},
		"the tag slowdisk":    {Delays: one},
	} {
		if err := o.check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// instant is a system whose disk was not slowed down.
type instant struct {
	peers.Server
	addr string
}

func (instant) Name() string                           { return peers.RedisAlways }
func (s instant) Addr(context.Context) (string, error) { return s.addr, nil }

func TestDelayWithoutEffectFails(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() {
		conn, err := ln.Accept()
		for request := make([]byte, 4096); err == nil; {
			if _, err = conn.Read(request); err == nil {
				_, err = io.WriteString(conn, "+OK\r\n")
			}
		}
	}()
	r := &runner{Options: Options{Out: io.Discard, Scale: QuickScale}}
	if err := r.verifyDelay(t.Context(), instant{addr: ln.Addr().String()}, maxDelay); err == nil || !strings.Contains(err.Error(), "has not taken effect") {
		t.Errorf("got %v", err)
	}
}
