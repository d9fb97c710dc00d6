//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/raftkv/raftkv/tests/harness/chaos/costly"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
)

const (
	pressureMaxMemory = 64 << 20
	// pressureCap is the resident memory, without the binary, that a node must never exceed. The kernel
	// does not enforce it, because that would need a cgroup; exceeding it is a violation.
	pressureCap = 2*pressureMaxMemory + 200<<20
)

var pressurePolicies = []string{"allkeys-lru", "noeviction", "volatile-lru", "allkeys-random", "volatile-ttl", "allkeys-lfu"}

// Pressure sends expensive pipelines and scripts to a cluster with a small maxmemory, without
// injecting faults. Then it snapshots and restarts all nodes. No node may exit or exceed its memory
// cap, leadership may not move, and the replicas must be identical after the restart. The seed
// chooses the eviction policy. Options.Workloads, Faults and Backups do not apply.
func Pressure(ctx context.Context, opts Options) (*Result, error) {
	policy := pressurePolicies[opts.Seed%uint64(len(pressurePolicies))]
	opts.RightClocks = true
	opts.flags = []string{"--maxmemory", fmt.Sprint(pressureMaxMemory), "--maxmemory-policy", policy}
	if opts.Untimed {
		opts.flags = append(opts.flags, "--network", "wan")
	}
	// These are about the settings that a node derives from a cgroup with that limit.
	opts.env = []string{fmt.Sprint("GOMEMLIMIT=", pressureCap*9/10), "GOGC=50"}
	r, err := newRun(opts)
	if err != nil {
		return nil, err
	}
	defer r.close()
	leader, before := r.fleet.Leader()
	if leader == nil {
		return nil, errors.New("no leader")
	}
	p := &pressure{run: r}
	p.load(ctx, leader)
	if _, after := r.fleet.Leader(); after == nil || after.Term != before.Term {
		r.violate("the leader of term %d lost its leadership", before.Term)
	}
	p.checkMemory("under load")
	if err := p.restart(); err != nil {
		r.violate("after snapshots and a restart: %v", err)
	}
	p.checkMemory("after the restart")
	for _, fault := range r.fleet.Faults() {
		r.violate("%s", fault)
	}
	summary := fmt.Sprintf("%s: %d pipelines of %d commands; peak memory %d of %d MB; the slowest probe took %s\n",
		policy, p.pipelines.Load(), p.commands.Load(), p.peak>>20, pressureCap>>20, p.slowest.Round(time.Millisecond))
	return &Result{Violations: r.violations, Summary: summary}, nil
}

// pressure is a run of Pressure.
type pressure struct {
	*run
	pipelines, commands atomic.Int64
	peak                int64         // the largest resident memory of any node
	slowest             time.Duration // of the probe's writes
}

// load runs a client at every node, and a probe at the leader, until the time is up.
func (p *pressure) load(ctx context.Context, leader *fleet.Node) {
	ctx, cancel := context.WithTimeout(ctx, p.opts.Duration)
	defer cancel()
	var clients sync.WaitGroup
	for i, n := range p.fleet.Nodes {
		clients.Go(func() { p.send(ctx, n, costly.New(p.opts.Seed, uint64(i), pressureMaxMemory)) })
	}
	clients.Go(func() { p.probe(ctx, leader) })
	clients.Wait()
}

func forwardingClient(n *fleet.Node) *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr: n.ForwardAddr(), Password: password, MaxRetries: -1, Protocol: 2, DisableIdentity: true, ReadTimeout: 2 * settleTimeout,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		Dialer:                   func(ctx context.Context, _, addr string) (net.Conn, error) { return n.Side.DialLocal(ctx, addr) },
	})
}

// send sends pipelines until ctx is done, and lets the last one finish.
func (p *pressure) send(ctx context.Context, n *fleet.Node, g *costly.Generator) {
	client := forwardingClient(n)
	defer client.Close()
	for ctx.Err() == nil {
		kind, commands := g.Next()
		pipe := client.Pipeline()
		for _, c := range commands {
			pipe.Do(context.Background(), c...)
		}
		began := time.Now()
		results, _ := pipe.Exec(context.Background())
		took := time.Since(began)
		peak, _ := n.PeakMemory()
		p.note("%s: %s, %d commands, %s, peak %d MB", n.Name, kind, len(commands), took.Round(time.Millisecond), peak>>20)
		for _, result := range results {
			if err := skippedCommand(result); err != nil {
				p.violate("%s: only a part of %s ran: %v", n.Name, kind, err)
				return
			}
			if err := result.Err(); !expected(err) {
				p.violate("%s: %s in a pipeline of %s: %v", n.Name, result.Name(), kind, err)
				return
			}
		}
		p.pipelines.Add(1)
		p.commands.Add(int64(len(commands)))
	}
}

// expected reports whether an error concerns the command, rather than the cluster's availability.
func expected(err error) bool {
	if err == nil || errors.Is(err, redis.Nil) {
		return true
	}
	code, text, _ := strings.Cut(err.Error(), " ")
	return code == "ERR" || code == "OOM" || code == "EXECABORT" || code == "WRONGTYPE" ||
		text == "Too many large commands at once" || strings.HasPrefix(text, "The request takes over a quarter")
}

// skippedCommand returns the error of a command within an EXEC that exceeded a limit. The whole
// transaction must be aborted instead.
func skippedCommand(result redis.Cmder) error {
	replies, _ := result.(*redis.Cmd).Val().([]any)
	for _, reply := range replies {
		if err, failed := reply.(error); failed && limitText.MatchString(err.Error()) {
			return err
		}
	}
	return nil
}

// limitText does not match a script's OOM on a full node, which Redis also reports within an EXEC.
var limitText = regexp.MustCompile(`more than|-max-|^OOM .*'maxmemory'\.$`)

// note writes a line to the run's output.
func (p *pressure) note(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.opts.Out, format+"\n", args...)
}

// probe sends a cheap write ten times a second, and now and then asks for a snapshot.
func (p *pressure) probe(ctx context.Context, leader *fleet.Node) {
	client := forwardingClient(leader)
	defer client.Close()
	rnd := rand.New(rand.NewPCG(p.opts.Seed, 0x9a0be))
	var snapshots sync.WaitGroup
	defer snapshots.Wait()
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		began := time.Now()
		if err := client.Del(context.Background(), "probe").Err(); err != nil {
			p.violate("the probe: %v", err)
			return
		}
		p.slowest = max(p.slowest, time.Since(began))
		if n := p.fleet.Nodes[rnd.IntN(len(p.fleet.Nodes))]; rnd.IntN(10) == 0 {
			snapshots.Go(func() { _, _ = n.Do(ctx, "RAFT.SNAPSHOT") }) // one may be in progress
		}
	}
}

func (p *pressure) checkMemory(when string) {
	for _, n := range p.fleet.Nodes {
		peak, err := n.PeakMemory()
		if p.peak = max(p.peak, peak); err != nil {
			p.violate("%s: %v", when, err)
		} else if peak > pressureCap {
			p.violate("%s: %s had %d MB resident, more than its cap of %d MB", when, n.Name, peak>>20, pressureCap>>20)
		}
	}
}

// restart kills all nodes. One replays its log since its last snapshot; the others write a new one
// first.
func (p *pressure) restart() error {
	ctx, cancel := context.WithTimeout(context.Background(), p.settle)
	defer cancel()
	if err := p.fleet.AwaitCaughtUp(p.settle); err != nil {
		return err
	}
	for _, n := range p.fleet.Nodes[1:] {
		if _, err := n.Do(ctx, "RAFT.SNAPSHOT"); err != nil {
			return fmt.Errorf("RAFT.SNAPSHOT at %s: %w", n.Name, err)
		}
	}
	p.checkMemory("during snapshots")
	p.fleet.Close()
	if err := p.quiesce(); err != nil {
		return err
	}
	return p.compareDigests(p.fleet)
}
