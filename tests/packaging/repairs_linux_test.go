//go:build nightly

package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

var groupPods = []string{"kv-g2-0", "kv-g2-1", "kv-g2-2"}

// dataDir returns the host's path of a pod's data directory.
func (o *operator) dataDir(pod string) string {
	return filepath.Join(o.dir, o.bindClaims()["data-"+pod].Metadata.UID, "data")
}

// awaitReply sends a command until the reply has the given line.
func (o *operator) awaitReply(pod, command, want string) {
	o.t.Helper()
	o.until(command+" returns "+want, func() bool {
		return slices.ContainsFunc(o.send(pod, command), func(line string) bool { return strings.TrimSpace(line) == want })
	})
}

// wantEachKey is like wantKeys for a sharded cluster, which would refuse an MGET.
func (o *operator) wantEachKey(pod string) {
	o.t.Helper()
	commands := strings.Split("GET "+strings.Join(o.keys, "\nGET "), "\n")
	o.until(pod+" has all keys", func() bool { return slices.Equal(o.send(pod, commands...), o.keys) })
}

func dropLostKeys(o *operator) {
	o.installPlain("replicas=1,settings.data-tiering=yes,settings.data-tiering-memory=1")
	o.awaitReply("kv-0", "SET cold "+strings.Repeat("v", 4000), "OK")
	o.awaitReply("kv-0", "INFO everything", "cold_keys:1")
	o.awaitReply("kv-0", "RAFT.SNAPSHOT", "OK")
	o.replacer = append(o.replacer, ",kv-1,kv-2", "", " kv-1 kv-2", "", "raftkv recover", "raftkv recover --drop-lost-keys=-")
	o.follow("Stop all nodes", 1)
	o.awaitMaintenance("kv-0")
	cluster := o.find(clusterRow, o.follow("Recover a lost majority", 1))
	files, _ := filepath.Glob(filepath.Join(o.dataDir("kv-0"), "snapshots/*.cold/*"))
	for _, file := range files {
		proc.Must(o.t, os.Remove(file))
	}
	wantIn(o.t, o.shell(o.example("Recover a lost majority", 2), cluster+"\n"), `db 0 "cold" damaged`)
	o.shell("helm upgrade kv raftkv-1.2.3.tgz --reuse-values --set-json 'maintenance=[]'; kubectl delete pod kv-0", "")
	o.wantHealthy("kv-0")
}

// fork rolls back the volumes of kv-0 and kv-1, so that only kv-2 has the key "abandoned".
func (o *operator) fork() {
	o.t.Helper()
	stopAndRun := func(step string) {
		for _, pod := range eastPods {
			o.kill(o.worker(pod))
		}
		output(o.t, exec.Command("sh", "-ec", "for dir; do "+step+"; done", "sh", o.dataDir("kv-0"), o.dataDir("kv-1")))
	}
	o.wantKeys(eastPods...)
	stopAndRun(`cp -a "$dir" "$dir.old"`)
	o.awaitReady(eastPods...)
	o.awaitReply("kv-2", "SET abandoned v", "OK")
	o.awaitReply("kv-2", "GET abandoned", "v")
	stopAndRun(`rm -r "$dir"; mv "$dir.old" "$dir"`)
	o.worker("kv-2").notBefore = time.Now().Add(time.Hour)
	o.write("kv-0")
	o.worker("kv-2").notBefore = time.Time{}
	o.until("kv-2 has diverged", func() bool {
		return o.worker("kv-2").started && strings.Contains(strings.Join(o.send("kv-2", "GET abandoned"), ""), "histor")
	})
}

func keepMajorityHistory(o *operator) {
	o.installSecure()
	o.fork()
	o.writesTo = "kv-0"
	o.follow("Save one pod's data", 1)
	o.awaitMaintenance("kv-2")
	o.follow("Save one pod's data", 2)
	o.follow("Replace one volume", 1)
	o.awaitReply("kv-2", "EXISTS abandoned", "0")
	o.replacer = append(o.replacer, "today.rdb", "saved.rdb", "--replace", "--keep-existing")
	o.follow("Restore into the running cluster", 1)
	o.follow("Restore into the running cluster", 3)
	o.awaitReply("kv-2", "GET abandoned", "v")
	o.wantHealthy(eastPods...)
}

func rehearse(o *operator) {
	o.installPlain("advertiseDomain=east.example.com,replicas=1")
	o.install(o.example("Add a second region", 1), "replicas=1")
	o.wantKeys("west-0")
	o.replacer = append(o.replacer, "upgrade kv", "upgrade west", "kv-2", "west-0")
	o.follow("Save one pod's data", 1)
	o.awaitMaintenance("west-0")
	o.follow("Save one pod's data", 2)
	o.shell("helm install test raftkv-1.2.3.tgz --set image.repository=registry.test/raftkv,replicas=1,maintenance={test-tools}", "")
	o.shell("kubectl rollout status statefulset/test; kubectl rollout status deploy/test-tools", "")
	o.shell(strings.NewReplacer("kv-tools", "test-tools", " kv:", " test:", "today", "saved").Replace(o.example("Restore into the running cluster", 3)), "")
	o.wantKeys("test-0")
	o.write("kv-0")
	o.wantKeys("west-0")
}

// installGroups installs two groups, and waits until both have keys.
func (o *operator) installGroups(values string) {
	o.t.Helper()
	o.installPlain("groups=2,clients=plain,settings.cross-slot=refuse," + values)
	o.awaitBalance()
	o.write("kv-0")
}

func (o *operator) awaitBalance() {
	o.t.Helper()
	o.until("both groups have half of the slots", func() bool {
		out, _ := o.worker("kv-0").command("raftkv", "group", "list").Output() // it fails before the cluster is sharded
		return strings.Count(strings.ReplaceAll(string(out), ",", ""), " 8192 ") == 2
	})
}

// repeat runs a command until it succeeds, because a name may resolve to a pod's former address for a while.
func (o *operator) repeat(command string) {
	o.t.Helper()
	o.shell("until "+command+"; do sleep 1; done", "")
}

func recoverGroup(o *operator) {
	o.installGroups("replicas=3")
	o.awaitReady(groupPods...)
	o.wantEachKey("kv-g2-0") // only the writes that have reached the survivor must survive
	add := strings.TrimSpace(o.example("Repair a sharded cluster", 1))
	o.replacer = append(o.replacer, "kv-0", "kv-g2-0", "kv-1", "kv-g2-1", "kv-2", "kv-g2-2", "statefulset/kv", "statefulset/kv-g2")
	o.loseMachine("kv-g2-1")
	o.loseMachine("kv-g2-2")
	o.follow("Stop all nodes", 1)
	o.awaitMaintenance("kv-g2-0")
	o.shell(o.example("Recover a lost majority", 2), o.find(clusterRow, o.follow("Recover a lost majority", 1))+"\n")
	o.follow("Start a new cluster from one pod", 1)
	o.awaitReady("kv-g2-0")
	o.repeat(add)
	o.wantEachKey("kv-0")
	o.follow("Start a new cluster from one pod", 2)
	o.wantEachKey("kv-g2-2")

	for _, pod := range groupPods {
		o.loseMachine(pod)
	}
	o.shell("kubectl delete pvc data-kv-g2-0 data-kv-g2-1 data-kv-g2-2 --wait=false; kubectl delete pod kv-g2-0 kv-g2-1 kv-g2-2", "")
	o.awaitReady(groupPods...)
	o.repeat(add + " --force")
	o.write("kv-0")
}

func restoreGroups(o *operator) {
	o.installGroups("replicas=1," + o.addBackupVolume())
	moment := time.Now().UTC().Format(time.RFC3339Nano)
	o.until("the archive has the moment", func() bool {
		return o.worker("kv-0").command("raftkv", "restore", "/mnt/backups", "--until", moment, "--dry-run").Run() == nil
	})
	o.awaitReply("kv-0", "FLUSHALL", "OK")
	o.replacer = append(o.replacer, " 219", " "+moment, "kv-1,kv-2", "kv-g2-0", "kv-1 kv-2", "kv-g2-0", "data-kv-1 data-kv-2", "data-kv-g2-0")
	o.follow("Stop all nodes", 1)
	o.awaitMaintenance("kv-0", "kv-g2-0")
	o.follow("Restore into a new cluster", 2)
	o.awaitMaintenance("kv-0")
	o.follow("Restore into a new cluster", 3)
	o.follow("Start a new cluster from one pod", 1)
	o.wantEachKey("kv-0")
	o.follow("Start a new cluster from one pod", 2)
	o.awaitBalance()
	o.wantEachKey("kv-g2-0")
}
