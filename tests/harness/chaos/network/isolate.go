//go:build linux

package network

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
)

// insideEnv marks a process started by Isolate.
const insideEnv = "RAFTKV_CHAOS_INSIDE"

// Inside reports whether this process was started by Isolate.
func Inside() bool { return os.Getenv(insideEnv) != "" }

// Isolate re-executes this binary with the same arguments in a new network namespace and returns
// its exit code. A non-root user also gets a user namespace, which grants no privileges outside it.
// env is added to the environment.
func Isolate(env ...string) (code int, err error) {
	program, err := os.Executable()
	if err != nil {
		return 0, err
	}
	cmd := exec.Command(program, os.Args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(append(os.Environ(), insideEnv+"=1"), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if !hasSysAdmin() {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}}
	}
	runtime.LockOSThread() // the child dies with the thread that started it
	defer runtime.UnlockOSThread()
	// The terminal sends Ctrl-C to both processes. Let the child shut down first.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("network namespaces are not available here (as root they always are; otherwise user namespaces must be allowed): %w", err)
	}
	go func() {
		for s := range signals {
			cmd.Process.Signal(s) // fails only if the process has already exited
		}
	}()
	err = cmd.Wait()
	close(signals)
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return max(exit.ExitCode(), 1), nil
	}
	return 0, err
}

// Main runs a package's tests in a private network and returns the exit code. Call it from TestMain
// with m.Run. It fails if the machine does not allow network namespaces.
func Main(run func() int, env ...string) int {
	if Inside() {
		return run()
	}
	code, err := Isolate(env...)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

// hasSysAdmin reports whether this process has CAP_SYS_ADMIN, which root lacks in some containers.
func hasSysAdmin() bool {
	const sysAdmin = 21 // capabilities(7)
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return false
	}
	_, rest, _ := strings.Cut(string(text), "\nCapEff:")
	var effective uint64
	_, err = fmt.Sscanf(strings.TrimSpace(rest), "%x", &effective)
	return err == nil && effective&(1<<sysAdmin) != 0
}
