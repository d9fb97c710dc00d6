//go:build integration

package programs

import (
	"errors"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/java"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The modes of testdata/java's class Target.
const (
	plainMode      = "PLAIN"
	replicatedMode = "REPLICATED"
	sentinelMode   = "SENTINEL"
	clusterMode    = "CLUSTER"
)

// javaLibraries lists the programs that use a client library directly.
var javaLibraries = []string{"Jedis", "Lettuce", "Redisson"}

// expiryEvents are the flags that Redisson's expiry listeners need.
var expiryEvents = []string{"--notify-keyspace-events", "Ex"}

// javaTarget describes how a Java program connects.
type javaTarget struct {
	mode           string
	addrs          []string
	user, password string
	trustStore     string        // turns on TLS
	sharded        *proc.Sharded // nil with one group
}

// library returns the command that runs the program for one of the javaLibraries.
func (to javaTarget) library(t *testing.T, name string) *exec.Cmd {
	args := []string{to.mode}
	for _, addr := range to.addrs {
		if to.user != "" {
			addr = to.user + ":" + to.password + "@" + addr
		}
		if to.trustStore != "" {
			args = append(args, "rediss://"+addr)
		} else {
			args = append(args, "redis://"+addr)
		}
	}
	return to.command(t, "programs."+name+"App", args...)
}

const trustStorePassword = "changeit"

func (to javaTarget) command(t *testing.T, class string, args ...string) *exec.Cmd {
	t.Helper()
	cmd, err := java.Command(class, args...)
	proc.Must(t, err)
	if to.trustStore != "" {
		cmd.Args = slices.Insert(cmd.Args, 1,
			"-Djavax.net.ssl.trustStore="+to.trustStore, "-Djavax.net.ssl.trustStorePassword="+trustStorePassword)
	}
	return cmd
}

// javaTimeout is generous: a program takes about ten seconds on an idle machine.
const javaTimeout = 5 * time.Minute

// runJava runs a program that checks its own results.
func runJava(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	awaitJava(t, worker(t, cmd))
}

func awaitJava(t *testing.T, app *proc.Process) {
	t.Helper()
	if err := errors.Join(app.Wait(javaTimeout), app.Logged("ok program")); err != nil {
		t.Errorf("%v\n%s", err, app.LogTail(500))
	}
}

// The nightly tier runs the other modes, and tests/manual runs Spring Boot.
func TestJavaOnAForwardingFollower(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3, append([]string{"--follower-mode", "forward"}, expiryEvents...)...)
	to := javaTarget{mode: plainMode, addrs: []string{c.Follower().RESP}}
	for _, name := range javaLibraries {
		t.Run(name, func(t *testing.T) {
			c.Leader().MustDo("FLUSHALL")
			runJava(t, to.library(t, name))
		})
	}
}
