//go:build integration && nightly

package programs

import (
	"crypto/tls"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

var forwarding = []string{"--follower-mode", "forward"}

// javaSetups start servers in each way that the manual offers, and each mode of a client with and without TLS. Redis shows
// that the programs expect nothing else of RaftKV.
var javaSetups = []struct {
	name  string
	start func(t *testing.T, flags []string) javaTarget
}{
	{name: "Redis", start: func(t *testing.T, flags []string) javaTarget {
		return javaTarget{mode: plainMode, addrs: []string{realredis.Redis8.Listen(t, flags...).Addr}}
	}},
	{name: "one node", start: func(t *testing.T, flags []string) javaTarget {
		return javaTarget{mode: plainMode, addrs: proc.StartCluster(t, 1, flags...).Addrs()}
	}},
	{name: "replicas", start: func(t *testing.T, flags []string) javaTarget {
		c := proc.StartCluster(t, 3, slices.Concat(flags, forwarding, []string{"--follower-role", "replica"})...)
		return javaTarget{mode: replicatedMode, addrs: c.Addrs()}
	}},
	{name: "own Sentinel ports", start: startSentinelPorts},
	{name: "router", start: func(t *testing.T, flags []string) javaTarget {
		s := proc.StartSharded(t, 3, 1, slices.Concat(flags, forwarding)...)
		return javaTarget{mode: plainMode, addrs: s.Groups["g2"].Addrs(), sharded: s}
	}},
	{name: "three groups", start: func(t *testing.T, flags []string) javaTarget {
		s := proc.StartSharded(t, 3, 2, flags...)
		return javaTarget{mode: clusterMode, addrs: s.Home.Addrs(), sharded: s}
	}},
	{name: "TLS follower", start: func(t *testing.T, flags []string) javaTarget {
		return startSecured(t, plainMode, slices.Concat(flags, forwarding))
	}},
	{name: "TLS Sentinel", start: func(t *testing.T, flags []string) javaTarget {
		return startSecured(t, sentinelMode, slices.Concat(flags, forwarding))
	}},
	{name: "TLS cluster", start: func(t *testing.T, flags []string) javaTarget {
		return startSecured(t, clusterMode, flags)
	}},
}

func TestJavaLibraries(t *testing.T) {
	t.Parallel()
	for _, setup := range javaSetups {
		for _, name := range javaLibraries {
			t.Run(setup.name+"/"+name, func(t *testing.T) {
				t.Parallel()
				runJava(t, setup.start(t, expiryEvents).library(t, name))
			})
		}
	}
}

// Spring Session turns on keyspace notifications itself, so the servers start without them.
func TestSpringBoot(t *testing.T) {
	t.Parallel()
	for _, setup := range javaSetups {
		for _, client := range []string{"lettuce", "jedis"} {
			t.Run(setup.name+"/"+client, func(t *testing.T) {
				t.Parallel()
				runJava(t, setup.start(t, nil).spring(t, client))
			})
		}
	}
}

// A user without CONFIG gets session events if the nodes send the notifications already.
func TestSpringSessionWithoutConfig(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 1, "--notify-keyspace-events", "Egx")
	c.Leader().MustDo("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all", "-@admin")
	to := javaTarget{mode: plainMode, addrs: c.Addrs(), user: "app", password: "secret"}
	runJava(t, to.spring(t, "lettuce", "--spring.session.data.redis.configure-action=none"))
}

// With the settings of clients.md, a session outlives the leader, and later sessions still get their expiry events.
func TestSpringSessionFailover(t *testing.T) {
	t.Parallel()
	for mode, flags := range map[string][]string{plainMode: forwarding, sentinelMode: forwarding, clusterMode: nil} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c := proc.StartCluster(t, 3, flags...)
			to := javaTarget{mode: mode, addrs: c.Addrs()}
			if mode == plainMode {
				to.addrs = []string{c.Follower().RESP}
			}
			cmd := to.spring(t, "lettuce", "--failover=true", "--spring.data.redis.timeout=10s")
			input, err := cmd.StdinPipe()
			proc.Must(t, err)
			app := worker(t, cmd)
			proc.Must(t, app.Await(javaTimeout, func() error { return app.Logged("waiting for a failover") }))
			c.Leader().Kill()
			proc.Must(t, input.Close())
			awaitJava(t, app)
			proc.Must(t, app.Logged("ok session failover"))
		})
	}
}

// spring returns the command that runs the Spring Boot application with a client library and further properties.
func (to javaTarget) spring(t *testing.T, client string, properties ...string) *exec.Cmd {
	args := append([]string{"--spring.session.data.redis.repository-type=indexed"}, properties...)
	set := func(name, value string) { args = append(args, "--spring.data.redis."+name+"="+value) }
	set("client-type", client)
	switch nodes := strings.Join(to.addrs, ","); to.mode {
	case sentinelMode:
		set("sentinel.master", "mymaster")
		set("sentinel.nodes", nodes)
	case clusterMode:
		set("cluster.nodes", nodes)
		set("lettuce.cluster.refresh.period", "1s")
	default:
		host, port, err := net.SplitHostPort(to.addrs[0])
		proc.Must(t, err)
		set("host", host)
		set("port", port)
	}
	if to.user != "" {
		set("username", to.user)
		set("password", to.password)
	}
	if to.user != "" && to.mode == sentinelMode {
		set("sentinel.username", to.user)
		set("sentinel.password", to.password)
	}
	if to.sharded != nil {
		to.sharded.Admin("CONFIG", "SET", "cross-slot", "split")
		args = append(args, "--spring.session.data.redis.namespace={spring}:session")
		// A cluster client subscribes on one node, and so gets only one group's notifications, as with Redis Cluster.
		args = append(args, fmt.Sprint("--notifications=", to.mode != clusterMode))
	}
	set("ssl.enabled", fmt.Sprint(to.trustStore != ""))
	return to.command(t, "programs.SpringApp", args...)
}

// startSentinelPorts starts three nodes with a port for each mode.
func startSentinelPorts(t *testing.T, flags []string) javaTarget {
	to := javaTarget{mode: sentinelMode}
	var nodes []*proc.Node
	for i := range 3 {
		to.addrs = append(to.addrs, ports.Free(t))
		own := []string{"--forward-addr", ports.Free(t), "--sentinel-addr", to.addrs[i]}
		nodes = append(nodes, proc.NewNode(t, fmt.Sprint("node", i+1), slices.Concat(flags, own)...))
	}
	proc.StartClusterOf(t, nodes...)
	return to
}

// javaPermissions allow no administration, except what Spring Session and Sentinel clients need.
const javaPermissions = "~* &* +@all -@admin +config|get +config|set +sentinel|masters +sentinel|master +sentinel|replicas " +
	"+sentinel|slaves +sentinel|sentinels +sentinel|get-master-addr-by-name +role"

// startSecured starts three nodes that require TLS and a login.
func startSecured(t *testing.T, mode string, flags []string) javaTarget {
	dir := filepath.Join(t.TempDir(), "certs")
	ca := filepath.Join(dir, "ca.crt")
	to := javaTarget{mode: mode, user: "app", password: "secret", trustStore: filepath.Join(dir, "trust.p12")}
	run(t, exec.Command(proc.Build(t), "certs", "--dir", dir, "--node-id", "node1,node2,node3", "--host", "127.0.0.1,localhost"))
	run(t, exec.Command("keytool", "-importcert", "-noprompt", "-file", ca, "-keystore", to.trustStore, "-storepass", trustStorePassword))
	var nodes []*proc.Node
	for _, id := range []string{"node1", "node2", "node3"} {
		n := proc.NewNode(t, id, slices.Concat(flags, []string{
			"--tls-cert-file", filepath.Join(dir, id+".crt"), "--tls-key-file", filepath.Join(dir, id+".key"),
			"--tls-ca-cert-file", ca, "--tls-auth-clients", "no", "--requirepass", "admin",
		})...)
		n.TLS, n.Password = &tls.Config{InsecureSkipVerify: true}, "admin" // the Java programs verify the certificates
		nodes = append(nodes, n)
	}
	c := proc.StartClusterOf(t, nodes...)
	user := []any{"ACL", "SETUSER", to.user, "on", ">" + to.password}
	for rule := range strings.FieldsSeq(javaPermissions) {
		user = append(user, rule)
	}
	c.Leader().MustDo(user...)
	for _, n := range nodes {
		c.WaitCaughtUp(n)
	}
	if to.addrs = c.Addrs(); mode == plainMode {
		to.addrs = []string{c.Follower().RESP}
	}
	return to
}
