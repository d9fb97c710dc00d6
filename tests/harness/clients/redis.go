//go:build linux

package clients

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// The ports of a host's second process.
const (
	replicaPort  = 6381
	sentinelPort = 26379
)

// Redis settings. Like RaftKV, it syncs before replying. It detects a failed master after one
// second, rather than the default 30 s for Sentinel and 15 s for Cluster.
const (
	commonConf   = "protected-mode no\n"
	serverConf   = "appendonly yes\nappendfsync always\nsave \"\"\nrepl-diskless-sync-delay 0\n"
	clusterConf  = "cluster-enabled yes\ncluster-node-timeout 1000\n"
	sentinelConf = "sentinel monitor mymaster %s %d 2\nsentinel down-after-milliseconds mymaster 1000\n" +
		"sentinel failover-timeout mymaster 3000\n"
)

var (
	// RedisSentinel is a master and two replicas, with a sentinel on each host.
	RedisSentinel = &System{Name: "Redis Sentinel", Modes: []Mode{Sentinel}, make: func(nw *network.Network, p Paths) (servers, error) {
		return &sentinels{redisProcesses{net: nw, dir: p.Dir}}, nil
	}}
	// RedisCluster is three masters, each with a replica on the next host.
	RedisCluster = &System{Name: "Redis Cluster", Modes: []Mode{Cluster, Universal}, make: func(nw *network.Network, p Paths) (servers, error) {
		return &shards{redisProcesses{net: nw, dir: p.Dir}}, nil
	}}
)

// redisProcesses is a set of Redis processes.
type redisProcesses struct {
	net     *network.Network
	dir     string
	running map[string]*exec.Cmd // by address
}

// launch starts a process. Redis rewrites its config file, so a restart keeps the earlier settings.
func (r *redisProcesses) launch(host, port int, conf string) error {
	addr := address(r.net, host, port)
	dir := filepath.Join(r.dir, addr)
	file := filepath.Join(dir, "redis.conf")
	if os.Mkdir(dir, 0o700) == nil {
		conf = fmt.Sprintf("%sport %d\ndir %q\nlogfile redis.log\n%s", commonConf, port, dir, conf)
		if err := os.WriteFile(file, []byte(conf), 0o600); err != nil {
			return err
		}
	}
	args := []string{file}
	if port == sentinelPort {
		args = append(args, "--sentinel")
	}
	cmd, err := realredis.Redis8.Command(args...)
	if err != nil {
		return err
	}
	if err := r.net.Side(host % hosts).Start(cmd); err != nil {
		return err
	}
	if r.running == nil {
		r.running = map[string]*exec.Cmd{}
	}
	r.running[addr] = cmd
	return nil
}

func (r *redisProcesses) stop(host int, signal syscall.Signal) error {
	addr := address(r.net, host, respPort)
	cmd := r.running[addr]
	delete(r.running, addr)
	err := cmd.Process.Signal(signal)
	cmd.Wait() // the error only reports the signal
	return err
}

func (r *redisProcesses) restart(host int) error { return r.launch(host, respPort, "") }

func (r *redisProcesses) close() error {
	for _, cmd := range r.running {
		cmd.Process.Kill() // fails only if the process has already exited
		cmd.Wait()
	}
	return nil
}

// ask runs a command on one process.
func (r *redisProcesses) ask(addr string, args ...any) (any, error) {
	c := connect(r.net, addr, 0)
	defer c.Close()
	return c.Do(context.Background(), args...).Result()
}

// expect runs a command, and returns nil if its reply contains text the given number of times.
func (r *redisProcesses) expect(addr, command, text string, times int) error {
	var args []any
	for word := range strings.FieldsSeq(command) {
		args = append(args, word)
	}
	reply, err := r.ask(addr, args...)
	if err != nil || strings.Count(fmt.Sprint(reply), text) != times {
		return fmt.Errorf("%s at %s: %v, %v", command, addr, reply, err)
	}
	return nil
}

// await repeats expect until it succeeds.
func (r *redisProcesses) await(addr, command, text string, times int) error {
	return proc.Poll(proc.Timeout, func() error { return r.expect(addr, command, text, times) })
}

// hostOf returns the host that has an address.
func (r *redisProcesses) hostOf(addr string) int {
	ip, _, _ := net.SplitHostPort(addr)
	return slices.Index(addresses(r.net, 0, 0), ip+":0")
}

type sentinels struct{ redisProcesses }

func (s *sentinels) start() error {
	master := s.net.Side(0).Host()
	err := errors.Join(s.launch(0, respPort, serverConf), s.await(address(s.net, 0, respPort), "PING", "PONG", 1))
	for host := 1; host < hosts && err == nil; host++ {
		err = s.launch(host, respPort, serverConf+fmt.Sprintf("replicaof %s %d\n", master, respPort))
	}
	// A sentinel that does not find the replicas at startup retries only after ten seconds.
	for host := 1; host < hosts && err == nil; host++ {
		err = s.await(address(s.net, host, respPort), "INFO replication", "master_link_status:up", 1)
	}
	for host := 0; host < hosts && err == nil; host++ {
		err = s.launch(host, sentinelPort, fmt.Sprintf(sentinelConf, master, respPort))
	}
	if err != nil {
		return err
	}
	return proc.Poll(proc.Timeout, s.settled)
}

func (s *sentinels) settled() error {
	_, master, err := s.leader()
	if err != nil {
		return err
	}
	err = s.expect(master, "INFO replication", "state=online", hosts-1)
	for _, addr := range addresses(s.net, 0, sentinelPort) {
		err = errors.Join(err, s.expect(addr, "SENTINEL MASTER mymaster", "flags master ", 1),
			s.expect(addr, "SENTINEL REPLICAS mymaster", "master-link-status ok", hosts-1),
			s.expect(addr, "SENTINEL SENTINELS mymaster", "flags sentinel ", hosts-1))
	}
	return err
}

// leader returns the master that two sentinels name. The third may be cut off.
func (s *sentinels) leader() (host int, addr string, err error) {
	var named []string
	for _, sentinel := range addresses(s.net, 1, sentinelPort) {
		reply, askErr := s.ask(sentinel, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
		if askErr != nil {
			err = askErr
			continue
		}
		if addr = fmt.Sprintf("%s:%s", reply.([]any)...); slices.Contains(named, addr) {
			return s.hostOf(addr), addr, nil
		}
		named = append(named, addr)
	}
	return 0, "", errors.Join(fmt.Errorf("the sentinels name %v", named), err)
}

func (s *sentinels) transfer(host int) error {
	return s.await(address(s.net, host+1, sentinelPort), "SENTINEL FAILOVER mymaster", "OK", 1)
}

func (s *sentinels) addrs(_ Mode, leader int) []string { return addresses(s.net, leader, sentinelPort) }

type shards struct{ redisProcesses }

func (s *shards) start() (err error) {
	const slots = 16384
	all := slices.Concat(addresses(s.net, 0, respPort), addresses(s.net, 1, replicaPort))
	for host := 0; host < hosts && err == nil; host++ {
		err = errors.Join(s.launch(host, respPort, serverConf+clusterConf), s.launch(host, replicaPort, serverConf+clusterConf))
	}
	for i := 0; i < len(all) && err == nil; i++ {
		err = s.await(all[i], fmt.Sprint("CLUSTER SET-CONFIG-EPOCH ", i+1), "OK", 1)
	}
	for i := 0; i < hosts && err == nil; i++ {
		_, err = s.ask(all[i], "CLUSTER", "ADDSLOTSRANGE", i*slots/hosts, (i+1)*slots/hosts-1)
	}
	for i := 1; i < len(all) && err == nil; i++ {
		_, err = s.ask(all[i], "CLUSTER", "MEET", s.net.Side(0).Host(), respPort)
	}
	for i := 0; i < hosts && err == nil; i++ {
		err = s.replicate(all[hosts+i], all[i])
	}
	if err != nil {
		return err
	}
	return proc.Poll(proc.Timeout, s.settled)
}

func (s *shards) settled() (err error) {
	for addr := range s.running {
		err = errors.Join(err, s.expect(addr, "CLUSTER NODES", "slave ", hosts), s.expect(addr, "CLUSTER INFO", "cluster_state:ok", 1))
	}
	return err
}

func (s *shards) transfer(host int) error {
	return s.expect(address(s.net, host+1, replicaPort), "CLUSTER FAILOVER", "OK", 1)
}

func (s *shards) replicate(replica, master string) error {
	id, err := s.ask(master, "CLUSTER", "MYID")
	if err != nil {
		return err
	}
	return errors.Join(s.await(replica, fmt.Sprint("CLUSTER REPLICATE ", id), "OK", 1),
		s.await(replica, "INFO replication", "master_link_status:up", 1))
}

// leader returns the master of the first slot range, which contains the drivers' keys.
func (s *shards) leader() (host int, addr string, err error) {
	reply, err := s.ask(address(s.net, 1, respPort), "CLUSTER", "NODES")
	for line := range strings.Lines(fmt.Sprint(reply)) {
		if strings.Contains(line, " 0-") {
			addr, _, _ = strings.Cut(strings.Fields(line)[1], "@")
			return s.hostOf(addr), addr, nil
		}
	}
	return 0, "", errors.Join(errors.New("no master has slot 0"), err)
}

func (s *shards) addrs(_ Mode, leader int) []string { return addresses(s.net, leader, respPort) }
