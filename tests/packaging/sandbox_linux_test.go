//go:build integration

package packaging

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// network is a bridge in an isolated network namespace.
type network struct {
	t     *testing.T
	pid   int // process that keeps the namespace alive
	hosts int
}

func newNetwork(t *testing.T) *network {
	t.Helper()
	if os.Geteuid() != 0 || exec.Command("unshare", "-nmpf", "true").Run() != nil {
		t.Fatal("the tests of the packages need root and namespaces")
	}
	tool(t, "ip")
	tool(t, "redis-cli")
	keeper := exec.Command("sleep", "infinity")
	keeper.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	proc.Must(t, keeper.Start())
	t.Cleanup(func() { _, _ = keeper.Process.Kill(), keeper.Wait() })
	n := &network{t: t, pid: keeper.Process.Pid}
	n.ip(n.pid, "link add br0 up type bridge\naddr add 10.0.0.254/24 dev br0")
	return n
}

// inNetworkOf returns a command that runs in pid's network namespace with the host's files.
func inNetworkOf(pid int, args ...string) *exec.Cmd {
	return exec.Command("nsenter", append([]string{"-n", "-t", strconv.Itoa(pid)}, args...)...)
}

func (n *network) ip(pid int, lines string) {
	n.t.Helper()
	cmd := inNetworkOf(pid, "ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(lines + "\n")
	output(n.t, cmd)
}

// wantReply runs redis-cli from the bridge until it gets the expected reply.
func (n *network) wantReply(want string, args ...string) {
	n.t.Helper()
	proc.Eventually(n.t, proc.Timeout, strings.Join(args, " "), func() error {
		out, err := inNetworkOf(n.pid, append([]string{"redis-cli", "--no-auth-warning"}, args...)...).CombinedOutput()
		if strings.TrimSpace(string(out)) != want {
			return fmt.Errorf("got %q, %v, want %q", out, err, want)
		}
		return nil
	})
}

// sandbox is the init process of a set of namespaces. All processes in them exit with it.
type sandbox struct {
	t       *testing.T
	cmd     *exec.Cmd
	ip, log string
}

// start runs a script in new namespaces, after assigning them the network's next address.
func (n *network) start(attr *syscall.SysProcAttr, script string, args ...string) *sandbox {
	t := n.t
	t.Helper()
	n.hosts++
	s := &sandbox{t: t, ip: fmt.Sprintf("10.0.0.%d", n.hosts), log: filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(s.log)
	proc.Must(t, err)
	defer log.Close()
	s.cmd = exec.Command("sh", append([]string{"-ec", "read line; mount --make-rprivate /\n" + script, "sh"}, args...)...)
	attr.Cloneflags |= syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC
	attr.Pdeathsig, attr.Setsid = syscall.SIGKILL, true
	s.cmd.SysProcAttr, s.cmd.Stdout, s.cmd.Stderr = attr, log, log
	begin, err := s.cmd.StdinPipe()
	proc.Must(t, err)
	proc.Must(t, s.cmd.Start())
	t.Cleanup(func() {
		_ = s.end(syscall.SIGKILL)
		if t.Failed() {
			t.Logf("%s:\n%s", s.ip, s.printed())
		}
	})
	n.ip(n.pid, fmt.Sprintf("link add v%d type veth peer name eth0 netns %d\nlink set v%[1]d master br0 up", n.hosts, s.cmd.Process.Pid))
	n.ip(s.cmd.Process.Pid, "link set lo up\nlink set eth0 up\naddr add "+s.ip+"/24 dev eth0")
	_, err = io.WriteString(begin, "\n")
	proc.Must(t, err)
	return s
}

func (s *sandbox) printed() string {
	text, _ := os.ReadFile(s.log)
	return string(text)
}

// await waits until the script has printed text.
func (s *sandbox) await(text string) {
	s.t.Helper()
	proc.Eventually(s.t, proc.Timeout, text, func() error {
		if !strings.Contains(s.printed(), text) {
			return fmt.Errorf("%s has not printed the text", s.ip)
		}
		return nil
	})
}

// enter returns a command that runs in the sandbox. args may start with nsenter flags. Process
// groups span namespaces, so the command gets its own group.
func (s *sandbox) enter(env []string, args ...string) *exec.Cmd {
	cmd := exec.Command("nsenter", append([]string{"-m", "-u", "-i", "-n", "-p", "-r", "-w", "-t", strconv.Itoa(s.cmd.Process.Pid)}, args...)...)
	cmd.Env, cmd.SysProcAttr = env, &syscall.SysProcAttr{Setsid: true}
	return cmd
}

func (s *sandbox) end(signal syscall.Signal) error {
	_ = s.cmd.Process.Signal(signal) // it may have exited
	return s.cmd.Wait()
}

func TestSignalsStayInSandbox(t *testing.T) {
	t.Parallel()
	s := newNetwork(t).start(&syscall.SysProcAttr{}, "echo started; exec sleep infinity")
	s.await("started")
	entered := s.enter(nil, "/bin/sleep", "1")
	proc.Must(t, entered.Start())
	defer entered.Wait()
	for _, pid := range []int{s.cmd.Process.Pid, entered.Process.Pid} {
		if group, err := syscall.Getpgid(pid); err != nil || group == syscall.Getpgrp() {
			t.Errorf("process %d is in the group of the tests: %v", pid, err)
		}
	}
}
