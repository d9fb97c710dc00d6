//go:build linux

package peers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// EtcdCluster is a cluster of three etcd nodes. Its settings are the defaults, except for a
// quota that is large enough for the run, and a quiet log.
type EtcdCluster struct {
	processes
	endpoints []string // without a scheme
}

// etcdQuota is the largest that etcd recommends.
const etcdQuota = 8 << 30

// StartEtcd starts three nodes and waits until one leads and all serve.
func StartEtcd(ctx context.Context, opts Options) (*EtcdCluster, error) {
	e := &EtcdCluster{processes: processes{name: Etcd, opts: opts}}
	return started(e, e.start(ctx))
}

func (e *EtcdCluster) start(ctx context.Context) error {
	var peers, initial []string
	for i := range clusterSize {
		peer, err := ports.Find()
		if err != nil {
			return err
		}
		client, err := ports.Find()
		if err != nil {
			return err
		}
		peers, e.endpoints = append(peers, peer), append(e.endpoints, client)
		initial = append(initial, fmt.Sprintf("etcd%d=http://%s", i+1, peer))
	}
	for i := range clusterSize {
		name := fmt.Sprintf("etcd%d", i+1)
		n, data, err := e.add(name)
		if err != nil {
			return err
		}
		client, peer := "http://"+e.endpoints[i], "http://"+peers[i]
		n.args = []string{
			e.opts.Binary, "--name", name, "--data-dir", filepath.Join(data, "data"),
			"--listen-client-urls", client, "--advertise-client-urls", client,
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
			"--initial-cluster", strings.Join(initial, ","), "--initial-cluster-state", "new",
			"--quota-backend-bytes", fmt.Sprint(etcdQuota), "--logger", "zap", "--log-level", "warn",
		}
		if runtime.GOARCH != "amd64" { // 3.4 needs a confirmation for other architectures
			n.env = append(os.Environ(), "ETCD_UNSUPPORTED_ARCH="+runtime.GOARCH)
		}
		if err := e.launch(n); err != nil {
			return err
		}
	}
	return e.AwaitHealthy(ctx)
}

// Addr returns the leader's address.
func (e *EtcdCluster) Addr(ctx context.Context) (string, error) {
	leader, err := e.Leader(ctx)
	if err != nil {
		return "", err
	}
	return e.endpoints[leader], nil
}

// Leader waits for a leader and returns its index.
func (e *EtcdCluster) Leader(ctx context.Context) (leader int, err error) {
	err = proc.Poll(startTimeout, func() error {
		for i, n := range e.nodes {
			if !n.Running() {
				continue
			}
			if s, err := e.status(ctx, i); err == nil && s.Leader == s.Header.MemberId {
				leader = i
				return nil
			}
		}
		return errors.New("etcd: no leader")
	})
	return leader, err
}

func (e *EtcdCluster) status(ctx context.Context, node int) (*clientv3.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	c, err := load.EtcdClient(e.endpoints[node])
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Status(ctx, e.endpoints[node])
}

// AwaitHealthy waits until every node has applied the leader's current commit index.
func (e *EtcdCluster) AwaitHealthy(ctx context.Context) error {
	return e.await(ctx, 2*startTimeout, func() error {
		leader, err := e.Leader(ctx)
		if err != nil {
			return err
		}
		s, err := e.status(ctx, leader)
		if err != nil {
			return err
		}
		for i, n := range e.nodes {
			own, err := e.status(ctx, i)
			if err != nil {
				return err
			}
			if own.Leader != s.Leader || own.RaftAppliedIndex < s.RaftAppliedIndex {
				return fmt.Errorf("%s has applied %d of %d", n.Name, own.RaftAppliedIndex, s.RaftAppliedIndex)
			}
		}
		return nil
	})
}
