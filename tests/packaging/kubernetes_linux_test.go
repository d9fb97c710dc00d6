//go:build nightly

package packaging

import (
	"cmp"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

var (
	eastPods = []string{"kv-0", "kv-1", "kv-2"}
	westPods = []string{"west-0", "west-1", "west-2"}
)

// TestKubernetes runs the procedures of the manual's page on Kubernetes, with the page's own commands.
func TestKubernetes(t *testing.T) {
	t.Parallel()
	api := startControlPlane(t)
	for name, procedure := range map[string]func(*operator){
		"lost-majority":        recoverLostMajority,
		"poison-entry":         dropPoisonEntry,
		"retry-entry":          retryPoisonEntry,
		"lost-cold-values":     dropLostKeys,
		"two-histories":        keepMajorityHistory,
		"rehearse":             rehearse,
		"recover-group":        recoverGroup,
		"restore-groups":       restoreGroups,
		"restore-running":      restoreIntoRunningCluster,
		"restore-new":          restoreIntoNewCluster,
		"replace-volume":       replaceVolume,
		"grow-volumes":         growVolumes,
		"grow-group-volumes":   growVolumesOfGroups,
		"promote-and-stay":     promoteAndStay,
		"promote-and-failback": promoteAndFailBack,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			procedure(newOperator(t, api))
		})
	}
}

func (o *operator) installPlain(values string) {
	o.t.Helper()
	o.install(o.example("Install with Helm", 1), values)
	o.write("kv-0")
}

// addBackupVolume creates a shared volume, and returns the values that make the nodes archive to it.
func (o *operator) addBackupVolume() string {
	o.t.Helper()
	proc.Must(o.t, o.api.call("POST", o.path("persistentvolumeclaims"), fields{
		"metadata": fields{"name": "backups"},
		"spec":     fields{"accessModes": []string{"ReadWriteMany"}, "resources": fields{"requests": fields{"storage": "1Gi"}}},
	}, nil))
	return "settings.backup-to=/mnt/backups,extraVolumes[0].name=backups,extraVolumes[0].persistentVolumeClaim.claimName=backups," +
		"extraVolumeMounts[0].name=backups,extraVolumeMounts[0].mountPath=/mnt/backups"
}

// installSecure installs the chart as on OpenShift, with TLS, encryption, and backups on a shared volume.
func (o *operator) installSecure() {
	o.t.Helper()
	createPassword, _, _ := strings.Cut(o.example("Install with Helm", 1), "\n")
	o.shell(createPassword+"; raftkv keygen keys; kubectl create secret generic keys --from-file=keys", "")
	o.install(o.example("Install with TLS", 1), "userID=assigned,encryption.secretName=keys,"+o.addBackupVolume())
	certs := filepath.Join(o.home, "certs")
	o.login = append(o.login, "--tls", "--cacert", certs+"/ca.crt", "--cert", certs+"/client-app.crt", "--key", certs+"/client-app.key")
	o.awaitReady(eastPods...)
	o.write("kv-0")
}

// find returns the first submatch of a pattern.
func (o *operator) find(pattern, text string) string {
	o.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		o.t.Fatalf("%s is not in:\n%s", pattern, text)
	}
	return match[1]
}

func (o *operator) startNewCluster() {
	o.t.Helper()
	o.follow("Start a new cluster from one pod", 1)
	o.wantKeys("kv-0")
	o.writesTo = "kv-0"
	o.follow("Start a new cluster from one pod", 2)
	o.wantHealthy(eastPods...)
}

const clusterRow = `(?m)^cluster +(\S+)$`

func recoverLostMajority(o *operator) {
	o.installSecure()
	o.wantKeys("kv-0") // only the writes that have reached the survivor must survive
	o.loseMachine("kv-1")
	o.loseMachine("kv-2")
	o.follow("Stop all nodes", 1)
	o.awaitMaintenance("kv-0")
	cluster := o.find(clusterRow, o.follow("Recover a lost majority", 1))
	o.shell(o.example("Recover a lost majority", 2), cluster+"\n")
	o.startNewCluster()
	wantIn(o.t, o.shell(o.example("Delete the old files", 1), "delete\n"), "Deleted /var/lib/raftkv/data/before-recover-"+cluster)
	o.shell("kubectl delete pod kv-0", "")
	o.wantHealthy(eastPods...)
}

// poison installs a cluster, and sends it a command that crashes every node. It returns the index of that entry.
func (o *operator) poison() (index string) {
	const exitPoison = 3
	output(o.t, exec.Command("cp", proc.BuildFaults(o.t), filepath.Join(o.root, "usr/bin/raftkv")))
	o.mounts = hostLibraries() // unlike a release, that binary is linked dynamically
	o.installPlain("env[0].name=RAFTKV_FAULT,env[0].value=poison")
	o.wantKeys(eastPods...)
	o.send("kv-0", "SET poison:panic v")
	o.until("a majority refuses to start", func() bool {
		refused := slices.DeleteFunc(slices.Clone(eastPods), func(pod string) bool { return o.worker(pod).exitCode != exitPoison })
		if len(refused) > 0 {
			index = o.find(`raftkv: log entry (\d+)`, o.worker(refused[0]).previousLog)
		}
		return len(refused) > 1
	})
	return index
}

func retryPoisonEntry(o *operator) {
	o.replacer = append(o.replacer, "=57", "="+o.poison()+",env[0].name=RAFTKV_FAULT,env[0].value=") // like a newer image, this removes the bug
	o.follow("Drop a poison entry", 2)
	o.wantHealthy(eastPods...)
}

func dropPoisonEntry(o *operator) {
	index := o.poison()
	// A first attempt to help leaves a rolling update stalled at kv-2. The deleted pods must get its values too.
	const changed = "RAFTKV_MAXCLIENTS=5000"
	o.shell("helm upgrade kv raftkv-1.2.3.tgz --reuse-values --set settings.maxclients=5000", "")
	o.until("kv-2 is updated", func() bool { return slices.Contains(o.worker("kv-2").enter, changed) })
	o.follow("Stop all nodes", 1)
	o.awaitMaintenance(eastPods...)
	if !slices.Contains(o.worker("kv-0").enter, changed) {
		o.t.Error("kv-0 has returned with the old values")
	}

	// The manual's example has the most complete log in kv-0. Let that pod and the chosen one swap names in the commands.
	reports := map[string]string{}
	for _, pod := range eastPods {
		reports[pod] = o.shell(strings.ReplaceAll(o.example("Recover a lost majority", 1), "kv-0", pod), "")
	}
	best := slices.MaxFunc(eastPods, func(a, b string) int { return slices.Compare(o.lastEntry(reports[a]), o.lastEntry(reports[b])) })
	o.replacer = append(o.replacer, " 57", " "+index, "kv-0", best, best, "kv-0")
	wantIn(o.t, o.shell(o.example("Drop a poison entry", 1), o.find(clusterRow, reports[best])+"\n"), "poison:panic", "skipped")
	o.follow("Start a new cluster from one pod", 1)
	o.wantKeys(best)
	o.follow("Start a new cluster from one pod", 2)
	o.wantHealthy(eastPods...)
}

// lastEntry returns the term and index of the last entry in a report of raftkv check.
func (o *operator) lastEntry(report string) []int {
	var term, index int
	_, err := fmt.Sscanf(o.find(`(?m)^last +(.*)$`, report), "(term %d, index %d)", &term, &index)
	proc.Must(o.t, err)
	return []int{term, index}
}

// makeMistake deletes all keys, writes another, and waits until the archive has both. It makes the examples restore the
// moment before.
func (o *operator) makeMistake() {
	o.t.Helper()
	if got := o.send("kv-0", "FLUSHALL", "SET later v"); !slices.Equal(got, []string{"OK", "OK"}) {
		o.t.Fatalf("got %q, want OK twice", got)
	}
	var log []byte
	o.until("the archive has the mistake", func() bool {
		log, _ = o.worker("kv-0").command("raftkv", "log", "--archive", "/mnt/backups").Output() // it may be empty at first
		return strings.Contains(string(log), "later")
	})
	o.replacer = append(o.replacer, " 219", " "+o.find(`(?m)^ *(\d+).*FLUSHALL`, string(log)))
}

func (o *operator) wantMistakeUndone() {
	o.t.Helper()
	if got := o.send("kv-1", "EXISTS later"); !slices.Equal(got, []string{"0"}) {
		o.t.Errorf("EXISTS later: got %q, want 0", got)
	}
}

func restoreIntoRunningCluster(o *operator) {
	o.installSecure()
	o.follow("Install with Helm", 2) // takes a backup
	o.makeMistake()
	before := o.containers()
	wantIn(o.t, o.follow("Restore into the running cluster", 1), "FLUSHALL")
	o.follow("Restore into the running cluster", 3)
	o.wantKeys("kv-0")
	o.send("kv-0", "DEL "+o.keys[0])
	o.follow("Restore into the running cluster", 2)
	o.until("the tools pod is gone", func() bool { return len(o.workers) == len(eastPods) })
	o.wantHealthy(eastPods...)
	o.wantMistakeUndone()
	o.wantNoRestart(before)
}

func restoreIntoNewCluster(o *operator) {
	o.installSecure()
	o.makeMistake()
	o.follow("Stop all nodes", 1)
	o.awaitMaintenance(eastPods...)
	o.follow("Restore into a new cluster", 1)
	o.follow("Restore into a new cluster", 2)
	o.awaitMaintenance("kv-0")
	o.follow("Restore into a new cluster", 3)
	o.startNewCluster()
	o.wantMistakeUndone()
}

func replaceVolume(o *operator) {
	o.installPlain("replicas=3")
	o.writesTo = "kv-1"
	for _, harm := range []func(pod string){func(string) {}, o.loseMachine} {
		old := o.bindClaims()["data-kv-2"].Metadata.UID
		harm("kv-2")
		o.follow("Replace one volume", 1)
		if o.bindClaims()["data-kv-2"].Metadata.UID == old {
			o.t.Fatal("kv-2 has its old volume")
		}
	}
	o.wantHealthy(eastPods...)
}

// containers returns the running containers of eastPods.
func (o *operator) containers() (all []*sandbox) {
	for _, pod := range eastPods {
		all = append(all, o.worker(pod).container)
	}
	return all
}

func (o *operator) wantNoRestart(before []*sandbox) {
	o.t.Helper()
	if !slices.Equal(o.containers(), before) {
		o.t.Error("a node was restarted")
	}
}

func growVolumes(o *operator) {
	const upgrade = "helm upgrade kv raftkv-1.2.3.tgz --reuse-values "
	o.installPlain("storage.size=10Gi")
	before := o.containers()
	o.writesTo = "kv-1"
	wantIn(o.t, o.shell("! "+upgrade+"--set storage.size=20Gi", ""), `follow "Grow the volumes"`)
	o.follow("Grow the volumes", 1)
	o.shell("kubectl rollout status statefulset/kv", "")
	o.wantNoRestart(before)
	o.follow("Replace one volume", 1) // a new claim has the new size too
	for name, claim := range o.bindClaims() {
		if got := claim.Spec.Resources.Requests.Storage; got != "20Gi" {
			o.t.Errorf("%s requests %s, want 20Gi", name, got)
		}
	}
	o.wantHealthy(eastPods...)
}

// A release that was sharded without the value clients keeps serving plain clients.
func growVolumesOfGroups(o *operator) {
	o.installPlain("replicas=1,settings.cross-slot=refuse")
	o.shell("helm upgrade kv raftkv-1.2.3.tgz --reuse-values --set groups=2; kubectl rollout status statefulset/kv-g2", "")
	o.follow("Grow the volumes", 1)
	for _, set := range []string{"kv", "kv-g2"} {
		got := o.shell("kubectl get statefulset "+set+` -o 'jsonpath={..env[?(@.name=="RAFTKV_FOLLOWER_MODE")].value} {..requests.storage}'`, "")
		wantIn(o.t, got, "forward 20Gi")
	}
	o.wantEachKey("kv-0")
}

// promote loses the first region, and promotes the second.
func (o *operator) promote() {
	o.t.Helper()
	o.installPlain("advertiseDomain=east.example.com")
	o.follow("Add a second region", 1)
	o.awaitReady(westPods...)
	o.write("kv-1")
	o.wantKeys(westPods...) // only the writes that have reached a learner must survive
	o.offline = "kv"
	o.until("the first region is down", func() bool { return cmp.Or(o.containers()...) == nil })
	o.follow("Promote the second region", 1)
	o.wantHealthy(westPods...)
}

func promoteAndStay(o *operator) {
	o.promote()
	o.writesTo = "west-0"
	before := o.worker("west-0").container
	o.follow("Promote the second region", 3)
	if w := o.worker("west-0"); w.container == before || slices.Contains(w.enter, "RAFTKV_LEARNER=yes") {
		o.t.Error("west-0 still has a learner's settings")
	}
	o.wantHealthy(westPods...)
}

func promoteAndFailBack(o *operator) {
	o.promote()
	o.offline = ""
	for _, pod := range eastPods {
		o.until(pod+" retires", func() bool {
			return o.worker(pod).started && strings.Contains(o.worker(pod).container.printed(), "retired")
		})
	}
	o.writesTo = "west-0"
	o.follow("Promote the second region", 2)
	o.wantHealthy(eastPods...)
	o.wantKeys(westPods...)
}
