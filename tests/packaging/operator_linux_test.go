//go:build nightly

package packaging

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// operator follows the manual in a namespace of its own, and also acts as the application.
type operator struct {
	*kubelet
	home     string   // the working directory, which has the chart
	environ  []string // of the shell
	replacer []string // pairs of an example's text and this test's
	login    []string // flags for redis-cli
	keys     []string // of the acknowledged writes that must survive
	attempts int      // writes so far
	writesTo string   // a pod that gets a write after each sync, or ""
}

// kubectlScript stands in for kubectl exec, which needs a real kubelet, and passes the other commands on.
const kubectlScript = `#!/bin/sh
[ "$1" = exec ] || exec "$KUBECTL" "$@"
shift
case $1 in -i | -it) shift ;; *) exec </dev/null ;; esac
pod=${1#deploy/}
shift 2
exec sh "$PODS/$pod" "$@"
`

const (
	syncInterval = 200 * time.Millisecond
	stepTimeout  = 4 * proc.Timeout
)

func newOperator(t *testing.T, api *controlPlane) *operator {
	t.Helper()
	namespace := strings.ToLower(filepath.Base(t.Name()))
	proc.Must(t, api.call("POST", "/api/v1/namespaces", fields{
		"metadata": fields{"name": namespace, "labels": fields{"pod-security.kubernetes.io/enforce": "restricted"}},
	}, nil))
	k := &kubelet{
		engine: newEngine(t), api: api, namespace: namespace, dir: t.TempDir(),
		workers: map[string]*worker{}, lost: map[string]bool{}, mounts: map[string]string{},
	}
	// A pod that does not run has no name in DNS, which differs from a DNS server that does not answer.
	proc.Must(t, os.WriteFile(filepath.Join(k.root, "etc/nsswitch.conf"), []byte("hosts: files\n"), 0o644))
	o := &operator{kubelet: k, home: t.TempDir(), login: []string{"--no-auth-warning", "-a", "change-me"}}
	// The first pair keeps a later pair for the pod kv-1 from changing the chart's name.
	o.replacer = []string{"raftkv-", "raftkv-", "REGISTRY", "registry.test", ".default.svc", "." + namespace + ".svc"}
	for name, target := range map[string]string{
		"raftkv-1.2.3.tgz": released(t, "raftkv-*.tgz"), "raftkv": released(t, "raftkv_*_linux_ARCH"), "helm": tool(t, "helm"),
	} {
		proc.Must(t, os.Symlink(target, filepath.Join(o.home, name)))
	}
	install := exec.Command("install", "/dev/stdin", filepath.Join(o.home, "kubectl")) // a file that this process writes may be busy
	install.Stdin = strings.NewReader(kubectlScript)
	output(t, install)
	o.environ = []string{
		"HOME=" + o.home, "PATH=" + o.home + ":" + os.Getenv("PATH"), "KUBECONFIG=" + api.writeConfig(t, namespace),
		"KUBECTL=" + tool(t, "kubectl"), "PODS=" + k.dir,
	}
	return o
}

// example returns the nth code block, from 1, below a heading of the manual's page on Kubernetes.
func (o *operator) example(heading string, n int) string {
	o.t.Helper()
	page, err := os.ReadFile("../../cmd/docs/kubernetes.md")
	proc.Must(o.t, err)
	_, section, _ := strings.Cut(string(page), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	parts := strings.Split(section, "```\n")
	if len(parts) <= 2*n {
		o.t.Fatalf("the manual has no example %d below %q", n, heading)
	}
	return strings.NewReplacer(o.replacer...).Replace(parts[2*n-1])
}

// follow runs an example, and returns its output.
func (o *operator) follow(heading string, n int) string {
	o.t.Helper()
	return o.shell(o.example(heading, n), "")
}

// shell runs a script, which must succeed, and returns its output.
func (o *operator) shell(script, input string) string {
	o.t.Helper()
	cmd := exec.Command("sh", "-exc", script)
	cmd.Dir, cmd.Env, cmd.Stdin = o.home, o.environ, strings.NewReader(input)
	j := startJob(o.t, cmd)
	defer func() { o.t.Log(j.printed()) }()
	if o.until("the script ends", j.finished); j.err != nil {
		o.t.Fatalf("%s: %v", script, j.err)
	}
	return j.printed()
}

// until runs the kubelet until the condition holds.
func (o *operator) until(what string, condition func() bool) {
	o.t.Helper()
	for end := time.Now().Add(stepTimeout); ; time.Sleep(syncInterval) {
		if o.sync(); condition() {
			return
		}
		if o.worker(o.writesTo).ready {
			o.tryWrites(o.writesTo, 1)
		}
		if time.Now().After(end) {
			o.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// install runs an example that installs the chart, with further values.
func (o *operator) install(example, values string) {
	o.t.Helper()
	o.shell(strings.Replace(example, "raftkv-1.2.3.tgz", "raftkv-1.2.3.tgz --set '"+values+"'", 1), "")
}

// loseMachine kills a pod, and makes its volume permanently unavailable. The pod is deleted as after kubectl delete
// node, and its successor stays pending.
func (o *operator) loseMachine(pod string) {
	o.t.Helper()
	o.lost[o.bindClaims()["data-"+pod].Metadata.UID] = true
	old := o.worker(pod)
	o.kill(old)
	proc.Must(o.t, o.api.call("DELETE", o.path("pods/"+pod), fields{"gracePeriodSeconds": 0}, nil))
	o.until(pod+" is pending", func() bool { return o.worker(pod) != old && o.worker(pod).pod.Metadata.UID != "" })
}

func (o *operator) awaitReady(pods ...string) {
	o.t.Helper()
	for _, pod := range pods {
		o.until(pod+" is ready", func() bool { return o.worker(pod).ready })
	}
}

// awaitMaintenance waits until the pods run in maintenance, and checks their probes.
func (o *operator) awaitMaintenance(pods ...string) {
	o.t.Helper()
	for _, pod := range pods {
		o.until(pod+" runs", func() bool { return o.worker(pod).started })
		w := o.worker(pod)
		w.container.await("in maintenance")
		spec := w.pod.Spec.Containers[0]
		output(o.t, w.command(spec.LivenessProbe.Exec.Command...))
		output(o.t, w.command(spec.Lifecycle.PreStop.Exec.Command...))
		if out, err := w.command(spec.ReadinessProbe.Exec.Command...).CombinedOutput(); err == nil {
			o.t.Fatalf("%s is ready in maintenance: %s", pod, out)
		}
	}
}

// send sends one command per line to a pod, and returns the lines of the replies.
func (o *operator) send(pod string, lines ...string) []string {
	w := o.worker(pod)
	if w.container == nil {
		return nil
	}
	cmd := inNetworkOf(o.pid, slices.Concat([]string{"redis-cli", "-h", w.container.ip}, o.login)...)
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\n")
	out, _ := cmd.Output() // the caller checks the replies
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

// tryWrites writes new keys, and remembers them if all were acknowledged.
func (o *operator) tryWrites(pod string, count int) bool {
	var keys, commands []string
	for range count {
		o.attempts++
		key := fmt.Sprint("key", o.attempts)
		keys, commands = append(keys, key), append(commands, "SET "+key+" "+key)
	}
	ok := slices.Equal(o.send(pod, commands...), slices.Repeat([]string{"OK"}, count))
	if ok {
		o.keys = append(o.keys, keys...)
	}
	return ok
}

func (o *operator) write(pod string) {
	o.t.Helper()
	o.until(pod+" acknowledges writes", func() bool { return o.tryWrites(pod, 50) })
}

// wantKeys checks that the pods are ready, and have all acknowledged writes.
func (o *operator) wantKeys(pods ...string) {
	o.t.Helper()
	o.writesTo = ""
	o.awaitReady(pods...)
	for _, pod := range pods {
		var got []string
		o.until(pod+" answers", func() bool {
			got = o.send(pod, "PING", "MGET "+strings.Join(o.keys, " "), "PING")
			return len(got) == len(o.keys)+2
		})
		if got = got[1 : len(got)-1]; !slices.Equal(got, o.keys) {
			o.t.Fatalf("%s has %q, want %q", pod, got, o.keys)
		}
	}
}

// wantHealthy checks that the pods are the voters of a cluster that has all acknowledged writes, and accepts more.
func (o *operator) wantHealthy(pods ...string) {
	o.t.Helper()
	o.wantKeys(pods...)
	o.write(pods[len(pods)-1])
	for _, pod := range pods {
		o.shell("kubectl exec "+pod+" -- raftkv health --voter --wait 1m", "")
	}
	o.wantKeys(pods...)
}
