//go:build integration

package drills

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/drill"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// The goals of the region drill. They need a quiet machine, so only make long NAME=regions enforces them.
const (
	goalsEnv          = "RAFTKV_REGION_GOALS"
	goalRecoveryPoint = time.Second
	goalFirstWrite    = 10 * time.Second
)

func hasGoals() bool { return os.Getenv(goalsEnv) != "" }

// regionDrill is a cluster with three voters per group in the east, and three learners in the west.
type regionDrill struct {
	t          *testing.T
	links      *drill.Regions
	groups     []*regionGroup
	east, west []*proc.Node // of all groups
	rate       int          // writes per second
	period     time.Duration
}

type regionGroup struct {
	name       string
	east, west *proc.Cluster
	key        string // in one of the group's slots
}

// TestRegionDrill loses the primary region under load, promotes the learners, lets the old region
// return, and fails back. Only writes after the displayed recovery point may be lost.
func TestRegionDrill(t *testing.T) {
	t.Parallel()
	d := startRegions(t, proc.EnvInt(t, "RAFTKV_REGION_GROUPS", 1), time.Duration(proc.EnvInt(t, "RAFTKV_REGION_RTT_MS", 70))*time.Millisecond)
	d.rate = proc.EnvInt(t, "RAFTKV_REGION_RATE", tier.Size(200, 5000))
	d.period = time.Duration(proc.EnvInt(t, "RAFTKV_REGION_SECONDS", tier.Size(1, 3))) * time.Second
	if hasGoals() {
		for _, shape := range loadShapes {
			d.measureLag(shape)
		}
	}

	before, cut := d.cutUnderLoad()
	displayed := d.displayedRecoveryPoint(cut)
	promised := d.promote()
	var eastIsBack atomic.Bool
	client := newClient(t, d.west, func(addr string) bool {
		return !eastIsBack.Load() && slices.ContainsFunc(d.east, func(n *proc.Node) bool { return n.RESP == addr })
	})
	lost := missing(t, client, before)
	d.checkLoss(before, lost, cut, displayed, promised)

	load := startSteadyLoad(t, client, "after", d.rate)
	load.await(t, d.rate/2)
	d.healAndAwaitRetirement()
	eastIsBack.Store(true)
	d.failBack()
	load.await(t, d.rate/2)
	after := load.stop()
	if got := missing(t, newClient(t, d.east, nil), slices.Concat(before, after)); !slices.Equal(got, lost) {
		t.Errorf("%d writes are missing after the failback, want only the %d that the promotion lost", len(got), len(lost))
	}
	t.Logf("checked all %d acknowledged writes, %d of them made after the promotion", len(before)+len(after), len(after))
}

func startRegions(t *testing.T, groups int, roundTrip time.Duration) *regionDrill {
	d := &regionDrill{t: t, links: drill.NewRegions(t, roundTrip)}
	home := d.startGroup("home")
	if groups > 1 {
		sharded := proc.ShardedOf(t, home.east)
		for i := 2; i <= groups; i++ {
			name := fmt.Sprint("g", i)
			sharded.Admin("RAFT.GROUP", "ADD", name, d.startGroup(name, "--group", name).east.Nodes[0].Raft)
		}
		sharded.WaitBalanced()
	}
	for _, g := range d.groups {
		n := 0
		proc.Eventually(t, proc.Timeout, "a key of group "+g.name, func() error {
			n++
			g.key = fmt.Sprint("probe:", n)
			_, err := g.east.Leader().Do("SET", g.key, "")
			return err
		})
		awaitRoles(t, g.east, g.west)
	}
	t.Logf("%d group(s) of 3 voters and 3 learners, at a round trip of %v", groups, roundTrip)
	return d
}

func (d *regionDrill) startGroup(name string, flags ...string) *regionGroup {
	if hasGoals() {
		flags = append(flags, proc.ShortTimeouts...)
	}
	var east, west []*proc.Node
	var join []string
	for i := range 3 {
		n := proc.NewNode(d.t, fmt.Sprint("east", i+1), slices.Clone(flags)...)
		east, join = append(east, n), append(join, d.links.Place(n, true))
	}
	g := &regionGroup{name: name, east: proc.StartClusterOf(d.t, east...)}
	for i := range 3 {
		n := proc.NewNode(d.t, fmt.Sprint("west", i+1), append([]string{"--learner", "--join", strings.Join(join, ",")}, flags...)...)
		d.links.Place(n, false)
		west = append(west, n.Start())
	}
	g.west = proc.ClusterOf(d.t, west...)
	d.groups, d.east, d.west = append(d.groups, g), append(d.east, east...), append(d.west, west...)
	return g
}

// awaitRoles waits until exactly the voters vote, and each learner has a recovery point.
func awaitRoles(t *testing.T, voters, learners *proc.Cluster) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "voters and learners", func() error {
		s, err := voters.Leader().Status()
		if err != nil {
			return err
		}
		wrong := slices.ContainsFunc(s.Nodes, func(m proc.Member) bool {
			return m.Votes() != (voters.Node(m.ID) != nil) || m.RecoveryPoint >= 0 != (learners.Node(m.ID) != nil)
		})
		if wrong || len(s.Nodes) != len(voters.Nodes)+len(learners.Nodes) {
			return fmt.Errorf("%+v", s.Nodes)
		}
		return nil
	})
}

// measureLag reports how far the learners fall behind at the full write rate, as the leaders see it.
func (d *regionDrill) measureLag(shape loadShape) {
	client := newClient(d.t, d.east, nil)
	var leaders []*proc.Node
	for _, g := range d.groups {
		leaders = append(leaders, g.east.Leader())
	}
	ctx, cancel := context.WithTimeout(d.t.Context(), d.period)
	defer cancel()
	written := make(chan int64, 1)
	go func() { written <- shape.run(ctx, client) }()
	var points []time.Duration
	var maxLag int64
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		for _, leader := range leaders {
			s, err := leader.Status()
			proc.Must(d.t, err)
			for _, m := range s.Nodes {
				if m.RecoveryPoint >= 0 {
					points, maxLag = append(points, m.RecoveryPoint), max(maxLag, m.Lag)
				}
			}
		}
	}
	rate := float64(<-written) / d.period.Seconds()
	slices.Sort(points)
	d.t.Logf("full rate, %s: %.0f writes/s (%.1f MB/s); recovery point median %v, maximum %v; lag at most %d entries",
		shape.name, rate, rate*float64(shape.valueBytes)/1e6, points[len(points)/2], slices.Max(points), maxLag)
	d.goal("the recovery point at the full rate", slices.Max(points), goalRecoveryPoint)
	for _, n := range d.west {
		n.WaitReady(proc.Timeout)
	}
}

// cutUnderLoad cuts off the east, together with its clients. It returns the writes that they saw acknowledged.
func (d *regionDrill) cutUnderLoad() (acks []ack, cut time.Time) {
	start, load := time.Now(), startSteadyLoad(d.t, newClient(d.t, d.east, nil), "before", d.rate)
	load.await(d.t, d.rate*int(d.period/time.Second))
	d.links.Cut()
	cut, acks = time.Now(), load.stop()
	d.t.Logf("cut off the east under %.0f writes/s", float64(len(acks))/cut.Sub(start).Seconds())
	d.goal("the time for a period's writes", cut.Sub(start), d.period*11/10)
	return acks, cut
}

// displayedRecoveryPoint returns the time that the learners' status promises for all groups: the latest in each
// group, and the earliest of these.
func (d *regionDrill) displayedRecoveryPoint(cut time.Time) time.Time {
	var points []time.Time
	for _, g := range d.groups {
		var best time.Time
		for _, n := range g.west.Nodes {
			asked := time.Now()
			info, _ := n.MustDo("INFO", "replication").(string)
			_, text, _ := strings.Cut(info, "id="+n.ID+",alive=1,recovery_point_seconds=")
			text, _, _ = strings.Cut(text, "\r")
			age, err := time.ParseDuration(text + "s")
			if err != nil || age < 0 || asked.Add(-age).After(cut) {
				d.t.Fatalf("%s has no recovery point before the cut %v ago:\n%s", n.ID, time.Since(cut), info)
			}
			if at := asked.Add(-age); at.After(best) {
				best = at
			}
		}
		points = append(points, best)
	}
	return slices.MinFunc(points, time.Time.Compare)
}

// promote runs raftkv promote, and returns the earliest recovery point that it prints.
func (d *regionDrill) promote() time.Time {
	t, learners := d.t, proc.ClusterOf(d.t, d.west...).Addrs()
	ctx, cancel := context.WithTimeout(t.Context(), 2*proc.Timeout)
	defer cancel()
	start, firstWrite := time.Now(), make(chan time.Time, 1)
	go func() { firstWrite <- d.awaitWrites(ctx) }()
	cmd, stderr := command(t, slices.Concat([]string{"promote", "--isolated", "--json"}, learners)...), new(strings.Builder)
	cmd.Stderr = stderr
	out, err := cmd.Output()
	took := time.Since(start)
	var result struct {
		Groups []struct {
			RecoveryPoint time.Time `json:"recovery_point"`
		}
	}
	if err != nil || json.Unmarshal(out, &result) != nil || len(result.Groups) != len(d.groups) {
		t.Fatalf("raftkv promote: %v: %s%s", err, out, stderr)
	}
	first := (<-firstWrite).Sub(start)
	proc.Must(t, ctx.Err())
	t.Logf("promotion: first write in every group after %v (goal %v); the command took %v", first.Round(time.Millisecond), goalFirstWrite, took.Round(time.Millisecond))
	d.goal("the time to the first write", first, goalFirstWrite)
	var points []time.Time
	for _, g := range result.Groups {
		if points = append(points, g.RecoveryPoint); g.RecoveryPoint.IsZero() {
			t.Fatalf("raftkv promote prints no recovery point: %s", out)
		}
	}
	return slices.MinFunc(points, time.Time.Compare)
}

// awaitWrites returns the time at which every group has acknowledged a write in the west, or ctx is done.
func (d *regionDrill) awaitWrites(ctx context.Context) time.Time {
	var groups sync.WaitGroup
	for _, g := range d.groups {
		pending, done := context.WithCancel(ctx)
		defer done()
		for _, n := range g.west.Nodes {
			go func() {
				for ; pending.Err() == nil; time.Sleep(50 * time.Millisecond) {
					if acceptsWrite(pending, n, g.key) {
						done()
					}
				}
			}()
		}
		groups.Go(func() { <-pending.Done() })
	}
	groups.Wait()
	return time.Now()
}

func (d *regionDrill) checkLoss(acks, lost []ack, cut, displayed, promised time.Time) {
	var span time.Duration
	if len(lost) > 0 {
		span = max(cut.Sub(lost[0].at), 0)
		if lost[0].at.Before(displayed) || lost[0].at.Before(promised) {
			d.t.Errorf("%s was acknowledged %v before the cut, and so before the recovery point, but is lost", lost[0].key, span)
		}
	}
	d.t.Logf("lost %d of %d acknowledged writes, from the last %v before the cut (goal %v); status displayed %v, and promote %v",
		len(lost), len(acks), span.Round(time.Millisecond), goalRecoveryPoint, cut.Sub(displayed).Round(time.Millisecond), cut.Sub(promised).Round(time.Millisecond))
	d.goal("the displayed loss", max(cut.Sub(displayed), cut.Sub(promised)), goalRecoveryPoint)
}

func (d *regionDrill) healAndAwaitRetirement() {
	start := time.Now()
	d.links.Heal()
	for _, g := range d.groups {
		for _, n := range g.east.Nodes {
			proc.Eventually(d.t, proc.Timeout, n.ID+" retires", func() error {
				s, err := n.Status()
				if err == nil && s.Role != "retired" {
					err = fmt.Errorf("its role is %s", s.Role)
				}
				return err
			})
			if acceptsWrite(d.t.Context(), n, g.key) {
				d.t.Errorf("%s of group %s is retired, but accepts a write", n.ID, g.name)
			}
		}
	}
	d.t.Logf("the old voters retired %v after the link returned", time.Since(start).Round(time.Millisecond))
}

func (d *regionDrill) failBack() {
	start := time.Now()
	if code, out := raftkv(d.t, append([]string{"failback"}, proc.ClusterOf(d.t, d.east...).Addrs()...)...); code != 0 {
		d.t.Fatalf("raftkv failback: exit %d: %s", code, out)
	}
	d.t.Logf("the failback took %v under load", time.Since(start).Round(time.Millisecond))
	for _, g := range d.groups {
		awaitRoles(d.t, g.east, g.west)
	}
}

func (d *regionDrill) goal(what string, got, limit time.Duration) {
	if hasGoals() && got > limit {
		d.t.Errorf("%s is %v, and the goal is %v", what, got, limit)
	}
}
