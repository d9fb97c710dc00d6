//go:build linux

package peers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// NodeName returns a node's ID, which is also the name of its data directory and its log.
func (p *processes) NodeName(node int) string { return p.nodes[node].Name }

// DiskUse returns the bytes allocated to a node's data directory. A file with several links counts once.
func (p *processes) DiskUse(node int) (bytes int64, err error) {
	seen := map[uint64]bool{}
	err = filepath.WalkDir(filepath.Join(p.opts.Dir, p.NodeName(node)), func(_ string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		if err == nil {
			if stat := info.Sys().(*syscall.Stat_t); !seen[stat.Ino] {
				seen[stat.Ino], bytes = true, bytes+512*stat.Blocks
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // the node has just removed the file
			return nil
		}
		return err
	})
	return bytes, err
}

// Metrics returns a node's Prometheus metrics that have no labels.
func (r *Raft) Metrics(ctx context.Context, node int) (map[string]float64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+r.addrs[node].http+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept-Encoding", "identity") // compression would cost the node CPU and memory
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("metrics of %s: %s", r.NodeName(node), res.Status)
	}
	text, err := io.ReadAll(res.Body)
	return parseMetrics(string(text)), err
}

func parseMetrics(text string) map[string]float64 {
	metrics := map[string]float64{}
	for line := range strings.Lines(text) {
		name, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		if value, err := strconv.ParseFloat(number, 64); err == nil && !strings.ContainsAny(name, "#{") {
			metrics[name] = value
		}
	}
	return metrics
}

// Transfer makes a node the leader, unless it already is.
func (r *Raft) Transfer(ctx context.Context, to int) error {
	leader, err := r.Leader(ctx)
	if err != nil || leader == to {
		return err
	}
	return r.do(ctx, r.addrs[leader].resp, "RAFT.TRANSFER", r.NodeName(to)).Err()
}

// Term returns the leader's term.
func (r *Raft) Term(ctx context.Context) (int64, error) {
	s, err := r.leaderStatus(ctx)
	if err != nil {
		return 0, err
	}
	return s.Term, nil
}

// Audit runs RAFT.AUDIT and returns its verdict, which is "ok" if all nodes have the same state.
func (r *Raft) Audit(ctx context.Context) (verdict string, err error) {
	addr, err := r.Addr(ctx)
	if err != nil {
		return "", err
	}
	reply, err := r.do(ctx, addr, "RAFT.AUDIT").Slice()
	if at := slices.Index(reply, any("verdict")); at >= 0 && at+1 < len(reply) {
		return fmt.Sprint(reply[at+1]), nil
	}
	return "", errors.Join(errors.New("RAFT.AUDIT returned no verdict"), err)
}
