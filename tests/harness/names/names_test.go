//go:build linux

package names

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// Pods start before DNS lists any of them. Then one pod changes its IP address, then all do, and
// finally they swap addresses.
func TestPodsFindEachOther(t *testing.T) {
	t.Parallel()
	for _, tt := range tier.Sample(3, []struct {
		name, join, asked string
		named             bool
	}{
		{"list of names", "kv-0.kv.test:8000,kv-1.kv.test:8000,kv-2.kv.test:8000", "", true},
		{"one name, names advertised", headless + ":8000,expect=3", headless, true},
		{"one name, IPs advertised", headless + ":8000,expect=3", headless, false},
		{"SRV, IPs advertised", "srv=" + service + ",expect=3", service, false},
	}) {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			pods, c := newPods(t, 3, tt.named, tt.join)
			for _, p := range pods {
				p.start()
			}
			if tt.asked == "" {
				wantNoCluster(t, pods[:2], pods[2].name())
			} else {
				wantNoCluster(t, pods, tt.asked)
			}
			publish(pods, pods)
			c.WaitVoters(3)
			keys := proc.Fill(t, c.Client(), "k", 20)
			for _, ips := range [][]string{{"2.1"}, {"3.1", "3.2", "3.3"}, {"3.2", "3.3", "3.1"}} {
				for i, ip := range ips {
					pods[i].Kill()
					pods[i].ip = pods[i].subnet + ip
				}
				for i := range ips {
					pods[i].start()
				}
				publish(pods, pods)
				c.WaitVoters(3)
				proc.WantKeys(t, c.Nodes, keys)
			}
		})
	}
}

// While DNS shows each pair of pods only itself, neither pair bootstraps. A later pod joins.
func TestIncompleteListsDoNotBootstrap(t *testing.T) {
	t.Parallel()
	pods, c := newPods(t, 5, false, headless+":8000,expect=4")
	first := pods[:4]
	publish(pods[:2], pods[:2])
	publish(pods[2:4], pods[2:4])
	for _, p := range first {
		p.start()
	}
	wantNoCluster(t, first, headless)
	publish(pods[1:], first) // every pod sees the full list, except the one that would bootstrap
	wantNoCluster(t, first, headless)
	publish(pods, first)
	c.WaitVoters(4)
	pods[4].start()
	c.WaitVoters(5)
}

// Without an expected node count, a name cannot bootstrap a cluster, but it can be used to join
// one.
func TestNameWithoutCountOnlyJoins(t *testing.T) {
	t.Parallel()
	for asked, join := range map[string]string{headless: headless + ":8000", service: "srv=" + service} {
		t.Run(asked, func(t *testing.T) {
			t.Parallel()
			pods, c := newPods(t, 3, true, join)
			publish(pods, pods[:2])
			pods[0].start()
			pods[1].start()
			wantNoCluster(t, pods[:2], asked)
			pods[2].Flags = nil
			pods[2].start()
			publish(pods, pods)
			c.WaitVoters(3)
		})
	}
}

// The first pod restarts with an empty disk while DNS lists no other pod.
func TestLostDiskDoesNotBootstrap(t *testing.T) {
	t.Parallel()
	pods, c := newPods(t, 3, false, headless+":8000,expect=3")
	publish(pods, pods)
	for _, p := range pods {
		p.start()
	}
	c.WaitVoters(3)
	for _, p := range pods {
		p.Kill()
	}
	proc.Must(t, os.RemoveAll(pods[0].Dir))
	proc.Must(t, os.Remove(pods[0].LogPath))
	publish(pods, pods[:1])
	pods[0].start()
	wantNoCluster(t, pods[:1], headless)
	proc.Eventually(t, proc.Timeout, "the log says what is missing", func() error {
		if !strings.Contains(pods[0].LogTail(10), "needs exactly 3 nodes, but found 1") {
			return errNotYet
		}
		return nil
	})
}

// A certificate that names no node is checked against the name in --join, whichever of its
// addresses is dialled.
func TestCertificateHasTheName(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cert, key := filepath.Join(dir, "crt"), filepath.Join(dir, "key")
	out, err := exec.Command("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/O=test", "-out", cert, "-keyout", key,
		"-addext", fmt.Sprintf("subjectAltName=DNS:%s,DNS:*.%[1]s", headless)).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	pods, c := newPods(t, 2, true, headless+":8000,expect=2")
	publish(pods, pods)
	for _, p := range pods {
		p.Flags = append(p.Flags, "--tls-raft-cert-file", cert, "--tls-raft-key-file", key, "--tls-raft-ca-cert-file", cert)
		p.start()
	}
	c.WaitVoters(2)
}
