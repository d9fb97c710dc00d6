//go:build nightly

package packaging

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// kubelet stands in for the scheduler, the kubelets, the storage driver and the DNS of one namespace. It acts only in
// sync, on the test's goroutine.
type kubelet struct {
	*engine
	api       *controlPlane
	namespace string
	dir       string             // has the volumes, and for each running pod a script that runs a command in it
	workers   map[string]*worker // by the pod's UID
	lost      map[string]bool    // the UIDs of claims whose machine is gone
	offline   string             // a release whose machines are switched off
	mounts    map[string]string  // further mounts for all containers, from the container's path to the host's
}

// worker is the state of one pod.
type worker struct {
	pod         podObject
	container   *sandbox // nil unless it runs
	enter       []string // runs a command in the container
	host        string   // the name that the node advertises
	started     bool     // the container has reached its entry point
	ready       bool
	exitCode    int // of the previous container
	previousLog string
	notBefore   time.Time // of the next start or probe
	probe       *job
	preStop     *job
	signaled    time.Time // when the container got SIGTERM
	reported    string    // the status that the API server has
}

type metadata struct {
	Name, UID         string
	Labels            labels
	DeletionTimestamp *time.Time
}

type keyRef struct {
	Name, Key string
	Optional  bool
}

type podObject struct {
	Metadata metadata
	Spec     struct {
		NodeName, Hostname, Subdomain string
		SecurityContext               struct{ RunAsUser, RunAsGroup, FSGroup int }
		Containers                    []struct {
			Image string
			Env   []struct {
				Name, Value string
				ValueFrom   struct {
					FieldRef                      *struct{}
					SecretKeyRef, ConfigMapKeyRef *keyRef
				}
			}
			VolumeMounts                  []struct{ Name, MountPath string }
			LivenessProbe, ReadinessProbe probe
			Lifecycle                     struct{ PreStop probe }
		}
		Volumes []struct {
			Name                  string
			PersistentVolumeClaim struct{ ClaimName string }
			Secret                struct{ SecretName string }
		}
	}
}

type claimObject struct {
	Metadata metadata
	Spec     struct {
		Resources struct{ Requests struct{ Storage string } }
	}
	Status struct{ Phase string }
}

const (
	// assignedID is the user and fsGroup of a pod that names none. As on OpenShift, its group is then 0.
	assignedID = 1000680000
	// kubeletPeriod is the pause between readiness probes, and before a restart.
	kubeletPeriod = time.Second
	// minGracePeriod is how long a container may take after SIGTERM, even if its grace period is over.
	minGracePeriod = 2 * time.Second
)

func (k *kubelet) path(resource string) string {
	return "/api/v1/namespaces/" + k.namespace + "/" + resource
}

// sync takes one step toward the state that the API server asks for.
func (k *kubelet) sync() {
	var pods struct{ Items []podObject }
	proc.Must(k.t, k.api.call("GET", k.path("pods"), nil, &pods))
	claims, gone := k.bindClaims(), maps.Clone(k.workers)
	for _, pod := range pods.Items {
		w := cmp.Or(k.workers[pod.Metadata.UID], new(worker))
		w.pod, k.workers[pod.Metadata.UID] = pod, w
		delete(gone, pod.Metadata.UID)
		k.syncPod(w, claims)
	}
	for uid, w := range gone {
		k.kill(w)
		delete(k.workers, uid)
	}
	k.writeHosts()
}

// bindClaims marks new claims as bound, and returns all claims by name.
func (k *kubelet) bindClaims() map[string]claimObject {
	var list struct{ Items []claimObject }
	proc.Must(k.t, k.api.call("GET", k.path("persistentvolumeclaims"), nil, &list))
	claims := map[string]claimObject{}
	for _, c := range list.Items {
		if claims[c.Metadata.Name] = c; c.Status.Phase != "Bound" { // the next sync repeats a failed request
			_ = k.api.call("PATCH", k.path("persistentvolumeclaims/"+c.Metadata.Name+"/status"), fields{"status": fields{"phase": "Bound"}}, nil)
		}
	}
	return claims
}

// syncPod ignores the errors of its requests, because the pod may have changed since it was listed.
func (k *kubelet) syncPod(w *worker, claims map[string]claimObject) {
	meta, path := w.pod.Metadata, k.path("pods/"+w.pod.Metadata.Name)
	if w.container != nil && (w.status("State") == "Z (zombie)" || meta.Labels["app.kubernetes.io/instance"] == k.offline) {
		k.kill(w)
	}
	switch {
	case meta.DeletionTimestamp != nil && w.container == nil:
		_ = k.api.call("DELETE", path, fields{"gracePeriodSeconds": 0, "preconditions": fields{"uid": meta.UID}}, nil)
		return
	case meta.DeletionTimestamp != nil:
		k.terminate(w)
	case w.pod.Spec.NodeName == "":
		if k.canSchedule(w.pod, claims) {
			_ = k.api.call("POST", path+"/binding", fields{"metadata": fields{"name": meta.Name, "uid": meta.UID}, "target": fields{"name": "machine"}}, nil)
		}
		return
	case w.container == nil:
		if time.Now().After(w.notBefore) && meta.Labels["app.kubernetes.io/instance"] != k.offline {
			k.startContainer(w, claims)
		}
	case !w.started:
		w.started = w.status("Name") == "raftkv" && w.container.printed() != ""
	default:
		k.probeReadiness(w)
	}
	if ready := map[bool]string{true: "True", false: "False"}[w.ready]; ready != w.reported && (w.started || w.reported != "") {
		status := fields{"phase": "Running", "conditions": []fields{{"type": "Ready", "status": ready, "lastTransitionTime": time.Now()}}}
		if k.api.call("PATCH", path+"/status", fields{"metadata": fields{"uid": meta.UID}, "status": status}, nil) == nil {
			w.reported = ready
		}
	}
}

func (k *kubelet) canSchedule(pod podObject, claims map[string]claimObject) bool {
	for _, v := range pod.Spec.Volumes {
		name := v.PersistentVolumeClaim.ClaimName
		if c := claims[name]; name != "" && (c.Status.Phase != "Bound" || c.Metadata.DeletionTimestamp != nil || k.lost[c.Metadata.UID]) {
			return false
		}
	}
	return true
}

// startContainer runs the pod's entry point with a read-only root.
func (k *kubelet) startContainer(w *worker, claims map[string]claimObject) {
	spec, ids := w.pod.Spec.Containers[0], w.pod.Spec.SecurityContext
	if _, tag, _ := strings.Cut(spec.Image, "/"); tag != k.tag {
		k.t.Fatalf("the image is %s, not %s", spec.Image, k.tag)
	}
	user, fsGroup := cmp.Or(ids.RunAsUser, assignedID), cmp.Or(ids.FSGroup, assignedID)
	mounts, volumes := maps.Clone(k.mounts), k.prepareVolumes(w.pod, claims, fsGroup)
	for _, m := range spec.VolumeMounts {
		mounts[m.MountPath] = volumes[m.Name]
	}
	script := `root=$1; mount --bind -o ro "$root" "$root"; mount -t proc proc "$root/proc"` + "\n"
	for inside, outside := range mounts {
		proc.Must(k.t, os.MkdirAll(filepath.Join(k.root, inside), 0o755))
		script += fmt.Sprintf("mount --bind '%s' \"$root%s\"\n", outside, inside)
	}
	chroot := []string{tool(k.t, "chroot"), fmt.Sprintf("--userspec=%d:%d", user, ids.RunAsGroup), fmt.Sprint("--groups=", fsGroup), k.root}
	inRoot := slices.Concat([]string{"env", "-i"}, k.config.Env, k.environment(w), chroot)
	w.container = k.start(&syscall.SysProcAttr{}, script+`shift; exec "$@"`, slices.Concat([]string{k.root}, inRoot, k.config.Entrypoint)...)
	w.enter = slices.Concat([]string{"nsenter", "-m", "-u", "-i", "-n", "-p", "-t", strconv.Itoa(w.container.cmd.Process.Pid)}, inRoot)
	name := w.pod.Metadata.Name
	if w.pod.Spec.Hostname == "" { // a Deployment's pod
		name = w.pod.Metadata.Labels["app.kubernetes.io/instance"] + "-tools"
	}
	proc.Must(k.t, os.WriteFile(filepath.Join(k.dir, name), []byte("exec '"+strings.Join(w.enter, "' '")+`' "$@"`), 0o600))
}

// prepareVolumes returns the directory of each of the pod's volumes. Root owns them, and fsGroup has access.
func (k *kubelet) prepareVolumes(pod podObject, claims map[string]claimObject, fsGroup int) map[string]string {
	dirs := map[string]string{}
	for _, v := range pod.Spec.Volumes {
		dir := filepath.Join(k.dir, cmp.Or(claims[v.PersistentVolumeClaim.ClaimName].Metadata.UID, pod.Metadata.UID+v.Name))
		proc.Must(k.t, os.MkdirAll(dir, 0o755))
		proc.Must(k.t, os.Chown(dir, 0, fsGroup))
		proc.Must(k.t, os.Chmod(dir, 0o775|os.ModeSetgid))
		if dirs[v.Name] = dir; v.Secret.SecretName != "" {
			for name, data := range k.secret(v.Secret.SecretName) {
				proc.Must(k.t, os.WriteFile(filepath.Join(dir, name), data, 0o440))
			}
		}
	}
	return dirs
}

func (k *kubelet) secret(name string) map[string][]byte {
	var secret struct{ Data map[string][]byte }
	proc.Must(k.t, k.api.call("GET", k.path("secrets/"+name), nil, &secret))
	return secret.Data
}

// environment returns the container's variables, and sets w.host.
func (k *kubelet) environment(w *worker) (env []string) {
	var known []string
	for _, v := range w.pod.Spec.Containers[0].Env {
		value := strings.NewReplacer(known...).Replace(v.Value)
		switch from := v.ValueFrom; {
		case from.FieldRef != nil:
			value = w.pod.Metadata.Name
		case from.SecretKeyRef != nil:
			value = string(k.secret(from.SecretKeyRef.Name)[from.SecretKeyRef.Key])
		case from.ConfigMapKeyRef != nil:
			var config struct{ Data map[string]string }
			err := k.api.call("GET", k.path("configmaps/"+from.ConfigMapKeyRef.Name), nil, &config)
			if err != nil && from.ConfigMapKeyRef.Optional && strings.Contains(err.Error(), "NotFound") {
				continue
			}
			proc.Must(k.t, err)
			value = config.Data[from.ConfigMapKeyRef.Key]
		case v.Name == "RAFTKV_RAFT_ADVERTISE":
			w.host, _, _ = strings.Cut(value, ":")
		}
		env, known = append(env, v.Name+"="+value), append(known, "$("+v.Name+")", value)
	}
	return env
}

// probeReadiness starts a probe, or collects its result.
func (k *kubelet) probeReadiness(w *worker) {
	switch command := w.pod.Spec.Containers[0].ReadinessProbe.Exec.Command; {
	case command == nil:
		w.ready = true
	case w.probe == nil && time.Now().After(w.notBefore):
		w.probe = startJob(k.t, w.command(command...))
	case w.probe != nil && w.probe.finished():
		w.ready, w.probe, w.notBefore = w.probe.err == nil, nil, time.Now().Add(kubeletPeriod)
	}
}

// terminate runs the preStop hook, then sends SIGTERM, and kills the container after its grace period.
func (k *kubelet) terminate(w *worker) {
	hook, late := w.pod.Spec.Containers[0].Lifecycle.PreStop.Exec.Command, time.Now().After(*w.pod.Metadata.DeletionTimestamp)
	switch w.ready = false; {
	case hook != nil && w.preStop == nil:
		w.preStop = startJob(k.t, w.command(hook...))
	case w.signaled.IsZero() && (hook == nil || w.preStop.finished() || late):
		w.signaled = time.Now()
		_ = w.container.cmd.Process.Signal(syscall.SIGTERM) // it may have exited
	case late && time.Since(w.signaled) > minGracePeriod:
		k.kill(w)
	}
}

func (k *kubelet) kill(w *worker) {
	if w.container != nil {
		_ = w.container.end(syscall.SIGKILL) // the exit code tells
		w.exitCode, w.previousLog = w.container.cmd.ProcessState.ExitCode(), w.container.printed()
	}
	w.container, w.probe, w.started, w.ready, w.notBefore = nil, nil, false, false, time.Now().Add(kubeletPeriod)
}

// writeHosts publishes the names of the pods and of the services that select them.
func (k *kubelet) writeHosts() {
	var services struct {
		Items []struct {
			Metadata metadata
			Spec     struct {
				Selector                 labels
				PublishNotReadyAddresses bool
			}
		}
	}
	proc.Must(k.t, k.api.call("GET", k.path("services"), nil, &services))
	var hosts []string
	for _, s := range services.Items {
		name := s.Metadata.Name
		for _, w := range k.workers {
			if w.container == nil || !(labelSelector{Labels: s.Spec.Selector}).matches(w.pod.Metadata.Labels) || !w.ready && !s.Spec.PublishNotReadyAddresses {
				continue
			}
			hosts = append(hosts, fmt.Sprintf("%s %s %[2]s.%s.svc.cluster.local\n", w.container.ip, name, k.namespace))
			if name == w.pod.Spec.Subdomain {
				hosts = append(hosts, w.container.ip+" "+w.host+"\n")
			}
		}
	}
	slices.Sort(hosts)
	path := filepath.Join(k.root, "etc/hosts")
	proc.Must(k.t, os.WriteFile(path+".new", []byte(strings.Join(hosts, "")), 0o644))
	proc.Must(k.t, os.Rename(path+".new", path))
}

// worker returns the pod with the given name, or an empty worker.
func (k *kubelet) worker(name string) *worker {
	for _, w := range k.workers {
		if w.pod.Metadata.Name == name && w.pod.Metadata.DeletionTimestamp == nil {
			return w
		}
	}
	return new(worker)
}

func (w *worker) command(args ...string) *exec.Cmd {
	return exec.Command(w.enter[0], slices.Concat(w.enter[1:], args)...)
}

// status returns a field of /proc/PID/status for the container's first process.
func (w *worker) status(field string) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", w.container.cmd.Process.Pid))
	return statusField("\n"+string(text), field)
}
