//go:build nightly

package packaging

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// controlPlane is Kubernetes's API server and the controllers that the chart needs, on loopback.
type controlPlane struct {
	url    string
	client *http.Client
}

// fields is a JSON object.
type fields = map[string]any

const adminToken = "test"

func startControlPlane(t *testing.T) *controlPlane {
	t.Helper()
	dir, api, etcd, etcdPeer := t.TempDir(), ports.Free(t), "http://"+ports.Free(t), "http://"+ports.Free(t)
	c := &controlPlane{"https://" + api, &http.Client{Timeout: proc.Timeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}}
	t.Cleanup(c.client.CloseIdleConnections)
	output(t, exec.Command("openssl", "genrsa", "-out", filepath.Join(dir, "key"), "2048"))
	proc.Must(t, os.WriteFile(filepath.Join(dir, "tokens"), []byte(adminToken+",admin,1,system:masters\n"), 0o600))
	start := func(name string, args ...string) {
		cmd := exec.Command(tool(t, name), args...)
		cmd.Dir = dir
		j := startJob(t, cmd)
		t.Cleanup(func() {
			if printed := j.printed(); t.Failed() {
				t.Logf("%s:\n%s", name, printed[max(len(printed)-2000, 0):])
			}
		})
	}
	start("etcd", "--data-dir", "etcd", "--unsafe-no-fsync", "--listen-client-urls", etcd, "--advertise-client-urls", etcd, "--listen-peer-urls", etcdPeer)
	host, port, _ := strings.Cut(api, ":")
	start("kube-apiserver", "--etcd-servers", etcd, "--bind-address", host, "--secure-port", port, "--advertise-address", host,
		"--endpoint-reconciler-type", "none", "--cert-dir", "certs", "--token-auth-file", "tokens", "--service-cluster-ip-range", "10.1.0.0/24",
		"--service-account-issuer", "test", "--service-account-key-file", "key", "--service-account-signing-key-file", "key")
	proc.Eventually(t, 3*proc.Timeout, "the API server is ready", func() error { return c.call("GET", "/readyz", nil, nil) })
	start("kube-controller-manager", "--kubeconfig", c.writeConfig(t, "default"), "--secure-port", "0", "--leader-elect=false",
		"--controllers", "statefulset,deployment,replicaset,garbagecollector,pvc-protection,serviceaccount")
	proc.Must(t, c.call("POST", "/apis/storage.k8s.io/v1/storageclasses", fields{
		"metadata":    fields{"name": "directory", "annotations": fields{"storageclass.kubernetes.io/is-default-class": "true"}},
		"provisioner": "test", "allowVolumeExpansion": true,
	}, nil))
	return c
}

// writeConfig returns the path of a kubeconfig for the given namespace.
func (c *controlPlane) writeConfig(t *testing.T, namespace string) string {
	path := filepath.Join(t.TempDir(), "kubeconfig")
	proc.Must(t, os.WriteFile(path, fmt.Appendf(nil, `{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": [{"name": "test", "cluster": {"server": %q, "insecure-skip-tls-verify": true}}],
		"users": [{"name": "test", "user": {"token": %q}}],
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": %q}}]}`, c.url, adminToken, namespace), 0o600))
	return path
}

// call sends a request. body and into may be nil. A PATCH is a JSON merge patch.
func (c *controlPlane) call(method, path string, body, into any) error {
	var text bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&text).Encode(body); err != nil {
			return err
		}
	}
	req, err := http.NewRequest(method, c.url+path, &text)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+adminToken)
	if req.Header.Set("Content-Type", "application/json"); method == "PATCH" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	res, err := c.client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	reply, err := io.ReadAll(res.Body)
	switch {
	case res.StatusCode >= http.StatusBadRequest:
		return fmt.Errorf("%s %s: %s", method, path, reply)
	case err != nil || into == nil:
		return err
	}
	return json.Unmarshal(reply, into)
}

// job is a command that runs in the background. Its process group is killed when the test ends.
type job struct {
	log  string
	done chan struct{}
	err  error // valid once done is closed
}

func startJob(t *testing.T, cmd *exec.Cmd) *job {
	t.Helper()
	log, err := os.CreateTemp(scratch, "job-")
	proc.Must(t, err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	proc.Must(t, cmd.Start())
	j := &job{log: log.Name(), done: make(chan struct{})}
	go func() {
		defer close(j.done)
		j.err = cmd.Wait()
	}()
	t.Cleanup(func() {
		if !j.finished() {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may exit meanwhile
		}
		<-j.done
	})
	return j
}

func (j *job) finished() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

func (j *job) printed() string {
	text, _ := os.ReadFile(j.log)
	return string(text)
}
