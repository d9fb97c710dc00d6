//go:build nightly

package packaging

import (
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const mainPID = "systemctl show -P MainPID raftkv"

func TestInstallRemovePurge(t *testing.T) {
	t.Parallel()
	n, deb := newNetwork(t), released(t, "*_ARCH.deb")
	m := n.boot("kv1.example", withSystemd, deb)
	began := time.Now()
	printed := m.install(deb)
	t.Logf("apt install took %s:\n%s", time.Since(began), printed)
	wantIn(t, printed, "RaftKV runs as node kv1. Try it: redis-cli -p 6379 PING")
	m.want("redis-cli SET k v; systemctl is-enabled raftkv", "OK\nenabled")
	m.want("cd /etc/raftkv; stat -c '%a %U:%G' . raftkv.yaml node.yaml /var/lib/raftkv", "750 root:raftkv\n640 root:raftkv\n640 root:raftkv\n700 raftkv:raftkv")
	m.want("systemd-analyze verify raftkv.service", "")
	t.Log(m.run("systemd-analyze security --threshold=15 raftkv.service >/tmp/score; tail -1 /tmp/score"))
	pid := m.run(mainPID)
	wantIn(t, m.run("cat /proc/"+pid+"/status"), "NoNewPrivs:\t1", "Seccomp:\t2", "CapBnd:\t0000000000000000")
	m.want("nsenter -m -t "+pid+" sh -c 'for d in /etc/raftkv /usr/bin /var/backups/raftkv; do if touch $d/x 2>/dev/null; then rm $d/x; echo $d; fi; done'", "/var/backups/raftkv")
	m.want("systemctl reload raftkv; redis-cli GET k; "+mainPID, "v\n"+pid)
	m.want("journalctl -u raftkv -o cat | grep -E 'WARN|ERROR' || true", "")

	// Exceed systemd's default start limit.
	for range 7 {
		m.run("kill -9 " + pid)
		// Between restarts the main PID is 0, and "kill -9 0" would kill the caller's process
		// group.
		m.until("new=$(" + mainPID + "); [ $new != 0 ]; [ $new != " + pid + " ]; systemctl is-active raftkv")
		pid = m.run(mainPID)
	}
	t.Log(m.run("journalctl -u raftkv -o short-precise | grep -E 'Main process exited|Started' | tail -4"))
	m.want("redis-cli GET k", "v")

	// A configuration error is logged, and restarts happen at most once a second.
	began = time.Now()
	m.run("echo 'maxmemroy: 1gb' >>/etc/raftkv/raftkv.yaml; systemctl restart --no-block raftkv")
	const errorCount = "$(journalctl -u raftkv | grep -c 'unknown setting .maxmemroy')"
	m.until("[ " + errorCount + " -ge 3 ]")
	if tries, _ := strconv.Atoi(m.run("echo " + errorCount)); float64(tries-1) > time.Since(began).Seconds() {
		t.Errorf("%d starts in %s", tries, time.Since(began))
	}
	m.run("sed -i 's/^maxmemroy.*/backup-every: 1s/; s/^#backup-to/backup-to/' /etc/raftkv/raftkv.yaml")
	m.awaitVoter()
	m.until("ls /var/backups/raftkv/*.rdb")
	m.want("redis-cli SAVE >/dev/null; ls /var/lib/raftkv/data/*.rdb", "/var/lib/raftkv/data/dump.rdb")

	m.run("cp -p /var/lib/raftkv/data/dump.rdb /var/backups/raftkv/saved")
	m.want("raftkv keygen /etc/raftkv/key >/dev/null; stat -c '%a %U:%G' /etc/raftkv/key; rm /etc/raftkv/key", "640 root:raftkv")
	for _, as := range []string{"runuser -u raftkv --", ""} {
		m.run(`systemctl stop raftkv; rm -r /var/lib/raftkv/data
			` + as + ` raftkv restore /var/backups/raftkv/saved --node-id kv1 --data-dir /var/lib/raftkv/data
			systemctl start raftkv`)
		m.awaitVoter()
	}

	m.run("dpkg -r raftkv; test -f /etc/raftkv/node.yaml; ! redis-cli PING")
	m.until("journalctl -u raftkv -o cat | tail -4 | grep -w stopped")
	m.install(deb)
	m.want("redis-cli GET k", "v")

	wantIn(t, m.run("dpkg -P raftkv"), "data is kept. To delete it: rm -r /var/lib/raftkv", "rm -r /var/backups/raftkv")
	m.want("find /etc /var/lib/systemd -name '*raftkv*'; dpkg-statoverride --list '*raftkv*' || true", "")
	m.run("hostname other")
	wantIn(t, m.install(deb), "runs as node kv1")
	m.want("redis-cli GET k", "v")
}

// The instructions printed by the package form a cluster, even alongside a Redis.
func TestAddMachines(t *testing.T) {
	t.Parallel()
	t.Run("to a node with data", func(t *testing.T) { addMachines(t, "v") })
	t.Run("to a fresh node", func(t *testing.T) { addMachines(t, "") })
}

func addMachines(t *testing.T, value string) {
	t.Parallel()
	n, deb := newNetwork(t), released(t, "*_ARCH.deb")
	all := []machine{n.boot("kv1", withSystemd, deb), n.boot("kv2", withSystemd, deb), n.boot("kv3", withSystemd, deb)}
	all[0].run(`ln -s "$(command -v redis-server || command -v redis-check-rdb)" /tmp/redis-server; systemd-run /tmp/redis-server --dir /tmp`)
	all[0].until("redis-cli PING")
	printed := all[0].install(deb)
	wantIn(t, printed, "redis-cli -p 6380 PING", "Port 6379 is in use", "In /etc/raftkv/node.yaml, replace 127.0.0.1", "systemctl restart raftkv")
	if value != "" {
		all[0].want("redis-cli -p 6380 SET k "+value, "OK")
	}
	lines := strings.Join(regexp.MustCompile(`(?m)^ {7}[a-z-]+: [^\r\n]*`).FindAllString(printed, -1), "\n")
	lines = strings.NewReplacer("ADDRESS", "10.0.0.", "PASSWORD", "secret", "       ", "").Replace(lines)
	for i, m := range all {
		if i > 0 {
			m.install(deb)
		}
		m.run("cd /etc/raftkv; sed -i s/127.0.0.1/" + m.ip + "/ node.yaml; echo '" + lines + "' >>raftkv.yaml; systemctl restart raftkv")
	}
	for _, m := range all {
		m.awaitVoter()
	}
	all[0].run("systemctl stop raftkv")
	n.wantReply(value, "-c", "-h", all[2].ip, "-a", "secret", "GET", "k")
	n.wantReply("OK", "-c", "-h", all[1].ip, "-a", "secret", "SET", "k", "w")
	if value == "" {
		return
	}
	// With one node down, neither an upgrade nor a removal stops a second one.
	pid := all[1].run(mainPID)
	wantIn(t, all[1].run("dpkg -i /tmp/*.deb 2>&1"), "kv1 does not answer", "was not restarted")
	wantIn(t, all[1].run("! dpkg -r raftkv 2>&1"), "was not removed")
	all[1].want(mainPID, pid)
	all[0].run("systemctl start raftkv")
	all[0].awaitVoter()
	all[1].run("dpkg -i /tmp/*.deb; [ $(" + mainPID + ") != " + pid + " ]")
}

// The manual's steps for certificates work under the unit's restrictions.
func TestTLSAndNewName(t *testing.T) {
	t.Parallel()
	n, deb := newNetwork(t), released(t, "*_ARCH.deb")
	m := n.boot("debian", withSystemd, deb)
	m.run(`dpkg -i /tmp/*.deb; systemctl stop raftkv; rm -r /var/lib/raftkv/data
		cd /etc/raftkv; sed -i 's/debian/kv1/; s/127.0.0.1/10.0.0.1/' node.yaml; sed -i 's/^#\(tls-\|requirepass\)/\1/' raftkv.yaml
		cd /tmp; raftkv certs --dir certs --node-id kv1 --host 10.0.0.1 --client app
		install -m 640 -g raftkv certs/ca.crt /etc/raftkv/ca.crt
		install -m 640 -g raftkv certs/kv1.crt /etc/raftkv/node.crt
		install -m 640 -g raftkv certs/kv1.key /etc/raftkv/node.key
		systemctl restart raftkv`)
	m.awaitVoter()
	m.want("cd /tmp/certs; REDISCLI_AUTH=change-me redis-cli -h 10.0.0.1 --tls --cacert ca.crt --cert client-app.crt --key client-app.key SET k v", "OK")
}

func TestUpgradeFromRelease(t *testing.T) {
	t.Parallel()
	n, deb := newNetwork(t), released(t, "*_ARCH.deb")
	dir, err := pack(proc.BuildReleased(t), "0.0.1")
	proc.Must(t, err)
	old := filepath.Join(dir, "raftkv_0.0.1_"+runtime.GOARCH+".deb")
	m := n.boot("kv1", withSystemd, old, deb)
	// The old binary neither notifies systemd nor supports included files.
	m.run(`mkdir /etc/systemd/system/raftkv.service.d; printf '[Service]\nType=exec\nExecStart=\n` +
		`ExecStart=/usr/bin/raftkv --config /etc/raftkv/node.yaml --data-dir /var/lib/raftkv/data\n' >/etc/systemd/system/raftkv.service.d/old.conf`)
	m.install(old)
	m.until("redis-cli SET k v | grep OK")
	m.want("redis-cli RAFT.SNAPSHOT >/dev/null; redis-cli SET later w", "OK")
	m.run("rm -r /etc/systemd/system/raftkv.service.d; echo 'timeout: 77' >>/etc/raftkv/raftkv.yaml")
	if printed := m.install(deb); strings.Contains(printed, "To add machines") {
		t.Errorf("unexpected upgrade output:\n%s", printed)
	}
	m.awaitVoter()
	m.want("redis-cli MGET k later; redis-cli CONFIG GET timeout; stat -c %a /etc/raftkv/raftkv.yaml", "v\nw\ntimeout\n77\n640")
	m.run("cmp /usr/bin/raftkv /proc/$(" + mainPID + ")/exe")

	m.run("systemctl disable --now raftkv; dpkg -i /tmp/" + filepath.Base(deb))
	m.want("systemctl is-enabled raftkv || systemctl is-active raftkv || true", "disabled\ninactive")
}

// Installing during a machine image build must not start the service.
func TestInstallStartsNothing(t *testing.T) {
	t.Parallel()
	n, deb := newNetwork(t), released(t, "*_ARCH.deb")
	forbidden := n.boot("kv1", withSystemd, deb)
	forbidden.run(`printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d`)
	for _, m := range []machine{forbidden, n.boot("kv2", withoutSystemd, deb)} {
		wantIn(t, m.run("dpkg -i /tmp/*.deb"), "was not started")
		m.want("systemctl is-enabled raftkv; ls /var/lib/raftkv", "enabled")
		m.run("dpkg -P raftkv; test ! -e /var/lib/raftkv")
	}
}
