//go:build nightly

package packaging

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

type probe struct{ Exec struct{ Command []string } }

// object holds the StatefulSet and Service fields that the test needs.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Spec     struct {
		Replicas    int
		ServiceName string `yaml:"serviceName"`
		Policy      string `yaml:"podManagementPolicy"`
		NotReady    bool   `yaml:"publishNotReadyAddresses"`
		Template    struct {
			Spec struct {
				Containers []struct {
					Image string
					Env   []struct {
						Name, Value string
						From        map[string]any `yaml:"valueFrom"`
					}
					Startup   probe `yaml:"startupProbe"`
					Live      probe `yaml:"livenessProbe"`
					Ready     probe `yaml:"readinessProbe"`
					Lifecycle struct {
						PreStop probe `yaml:"preStop"`
					}
				}
			}
		}
	}
}

// manifests holds the text of the chart's objects, by KIND/NAME.
type manifests map[string]string

func (m manifests) decode(t *testing.T, name string, into any) {
	t.Helper()
	if m[name] == "" {
		t.Fatalf("the chart has no %s", name)
	}
	proc.Must(t, yaml.Unmarshal([]byte(m[name]), into))
}

// render renders the chart as the release kv in the namespace db.
func render(t *testing.T, values string) manifests {
	t.Helper()
	return renderAs(t, "kv", released(t, "raftkv-*.tgz"), "--set", values)
}

func renderAs(t *testing.T, release, chart string, flags ...string) manifests {
	t.Helper()
	helm := tool(t, "helm")
	output(t, exec.Command(helm, append([]string{"lint", "--strict", chart}, flags...)...))
	m := manifests{}
	for text := range strings.SplitSeq(output(t, exec.Command(helm, append([]string{"template", release, chart, "-n", "db"}, flags...)...)), "\n---\n") {
		var o object
		proc.Must(t, yaml.Unmarshal([]byte(text), &o))
		m[o.Kind+"/"+o.Metadata.Name] = text + "\n"
	}
	return m
}

// statefulSet returns the StatefulSet after checking that its pods can discover each other.
func (m manifests) statefulSet(t *testing.T) (set object) {
	t.Helper()
	var service object
	m.decode(t, "StatefulSet/kv", &set)
	m.decode(t, "Service/"+set.Spec.ServiceName, &service)
	if set.Spec.Policy != "Parallel" || !service.Spec.NotReady {
		t.Fatalf("a cold start would block itself: %+v, %+v", set, service)
	}
	return set
}

// addPods creates a StatefulSet's pods as the kubelet would. Every secret has the value "secret". A pod
// also resolves in the given domains.
func (e *engine) addPods(set object, domains ...string) []*container {
	spec, service := set.Spec.Template.Spec.Containers[0], set.Spec.ServiceName+".db.svc.cluster.local"
	for i := range set.Spec.Replicas {
		pod := fmt.Sprintf("%s-%d", set.Metadata.Name, i)
		var env, known []string
		for _, v := range spec.Env {
			value := strings.NewReplacer(known...).Replace(v.Value)
			if v.From["fieldRef"] != nil {
				value = pod
			} else if v.From["secretKeyRef"] != nil {
				value = "secret"
			} else if v.From["configMapKeyRef"] != nil { // no pod is in maintenance
				continue
			}
			env, known = append(env, v.Name+"="+value), append(known, "$("+v.Name+")", value)
		}
		names := []string{pod + "." + service, service}
		for _, domain := range domains {
			names = append(names, pod+"."+domain)
		}
		e.add(spec.Image, env, names...)
	}
	return e.containers[len(e.containers)-set.Spec.Replicas:]
}

func TestChart(t *testing.T) {
	t.Parallel()
	for name, values := range map[string]string{
		"plain": "settings.maxmemory=1000000000",
		"TLS":   "tls.secretName=kv,tls.certKey=$(POD_NAME).crt,tls.keyKey=$(POD_NAME).key",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e, chart := newEngine(t), render(t, values+",safeToStopWaitSeconds=1,"+withMonitor)
			set := chart.statefulSet(t)
			login := []string{"-a", "secret"}
			if name == "TLS" {
				dir := filepath.Join(e.root, "tls")
				output(t, exec.Command(released(t, "raftkv_*_linux_ARCH"), "certs", "--dir", dir, "--node-id", "kv-0,kv-1,kv-2", "--client", "app",
					"--host", "kv-nodes.db.svc.cluster.local"))
				output(t, exec.Command("chown", "-R", e.config.User, dir))
				login = append(login, "--tls", "--cacert", dir+"/ca.crt", "--cert", dir+"/client-app.crt", "--key", dir+"/client-app.key")
			}
			ask := func(c *container, want string, command ...string) {
				t.Helper()
				e.wantReply(want, append(append([]string{"-h", c.ip}, login...), command...)...)
			}
			spec, pods := set.Spec.Template.Spec.Containers[0], e.addPods(set)
			ready := spec.Ready.Exec.Command
			// The first pod is live but not ready until the others start.
			startAll := func() {
				t.Helper()
				e.run(pods[0])
				e.awaitProbe(spec.Startup.Exec.Command, pods[0])
				if e.probe(pods[0], ready) == nil {
					t.Fatal("a pod without a majority is ready")
				}
				proc.Must(t, e.probe(pods[0], spec.Live.Exec.Command))
				e.run(pods[1])
				e.run(pods[2])
				e.awaitProbe(ready, pods...)
			}
			startAll()
			ask(pods[0], "OK", addScraper...)
			wantIn(t, e.scrape(chart, pods[0]), `raftkv_info{`, `node_id="kv-0"`)
			for i, pod := range pods { // a rolling restart
				preStop := spec.Lifecycle.PreStop.Exec.Command
				e.awaitProbe(preStop, pod)
				proc.Must(t, pod.end(syscall.SIGTERM))
				if e.probe(pods[(i+1)%3], preStop) == nil {
					t.Error("a second pod may stop")
				}
				ask(pods[(i+1)%3], "OK", "SET", fmt.Sprint("k", i), "v")
				e.run(pod)
				e.awaitProbe(ready, pod)
			}
			for _, pod := range pods {
				_ = pod.end(syscall.SIGKILL)
			}
			startAll()
			ask(pods[0], "3", "EXISTS", "k0", "k1", "k2")
		})
	}
}
