package service

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

const (
	// stopPollInterval is how often a stopping Init checks for servers that are not its children.
	stopPollInterval = 20 * time.Millisecond
	// signalStatus plus a signal's number is a shell's exit status for a process that the signal killed.
	signalStatus = 128

	prSetChildSubreaper = 36 // from linux/prctl.h
)

// Run runs the program at the path args[0], and returns the container's exit status once the program
// and all servers have exited. A server that outlives the program receives SIGTERM.
func (in Init) Run(args []string) (status int, err error) {
	signals, exits := make(chan os.Signal, 8), make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2)
	signal.Notify(exits, syscall.SIGCHLD)
	// The runtime may have its own PID 1, which would otherwise adopt the servers of a shell that exits.
	_, _, _ = syscall.RawSyscall(syscall.SYS_PRCTL, prSetChildSubreaper, 1, 0)
	// With a process group of its own, the command gets Ctrl-C once, from the terminal.
	attr := &syscall.SysProcAttr{Setpgid: true, Foreground: ownsTerminal()}
	pid, err := syscall.ForkExec(args[0], args, &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2}, Sys: attr})
	if err != nil {
		return 0, &os.PathError{Op: "exec", Path: args[0], Err: err}
	}
	s := supervisor{Init: in, command: pid, stopped: map[int]bool{}}
	for {
		var poll <-chan time.Time
		if s.stopSignal != 0 {
			poll = time.After(stopPollInterval)
		}
		select {
		case received := <-signals:
			s.forward(received.(syscall.Signal))
		case <-exits:
		case <-poll:
		}
		s.reap()
		if s.stopSignal == 0 {
			continue
		}
		// A scan misses a server whose parent exits meanwhile, so the last scan is repeated.
		if s.stopServers() == 0 && s.command == 0 && s.stopServers() == 0 {
			return s.exitStatus(), nil
		}
	}
}

// supervisor is the state of Init.Run.
type supervisor struct {
	Init
	command    int            // the PID, or 0 once the command has exited
	stopSignal syscall.Signal // 0 until the container stops
	stopped    map[int]bool   // the servers that have received stopSignal

	commandStatus, serverStatus int
}

// forward passes a stop signal to the command and the servers, but not to other processes: a server
// may be logging into a pipe. Other signals go to the servers, or to the command if there are none.
func (s *supervisor) forward(received syscall.Signal) {
	targets := s.servers()
	isStop := received == syscall.SIGTERM || received == syscall.SIGINT
	if isStop {
		s.stopSignal = received
		for _, pid := range targets {
			s.stopped[pid] = true
		}
	}
	if s.command != 0 && !slices.Contains(targets, s.command) && (isStop || len(targets) == 0) {
		s.kill(s.command, received) // first, so that a script does not continue after its server
	}
	for _, pid := range targets {
		s.kill(pid, received)
	}
}

// stopServers sends the stop signal to the servers that have not had it, and returns how many run.
func (s *supervisor) stopServers() int {
	running := s.servers()
	for _, pid := range running {
		if !s.stopped[pid] {
			s.stopped[pid] = true
			s.kill(pid, s.stopSignal)
		}
	}
	return len(running)
}

func (s *supervisor) kill(pid int, signal syscall.Signal) {
	// Without CAP_KILL, root can signal a server only as the server's user.
	if errors.Is(syscall.Kill(pid, signal), syscall.EPERM) && syscall.Seteuid(userOf(pid)) == nil {
		_ = syscall.Kill(pid, signal) // the process may have exited
		_ = syscall.Seteuid(os.Getuid())
	}
}

// userOf returns the real UID of a process, or 0 if the process has exited.
func userOf(pid int) (uid int) {
	status, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
	_, rest, _ := strings.Cut(string(status), "\nUid:")
	_, _ = fmt.Sscan(rest, &uid)
	return uid
}

// reap collects all children that have exited.
func (s *supervisor) reap() {
	for {
		var how syscall.WaitStatus
		pid, _ := syscall.Wait4(-1, &how, syscall.WNOHANG, nil)
		status := how.ExitStatus()
		if how.Signaled() {
			status = signalStatus + int(how.Signal())
		}
		switch {
		case pid <= 0:
			return
		case pid == s.command:
			s.command, s.commandStatus, s.stopSignal = 0, status, cmp.Or(s.stopSignal, syscall.SIGTERM)
		case s.stopped[pid]:
			s.serverStatus = cmp.Or(s.serverStatus, status)
		}
	}
}

// exitStatus returns the first failure. A shell that dies of its server's stop signal has not failed.
func (s *supervisor) exitStatus() int {
	if len(s.stopped) > 0 && s.commandStatus == signalStatus+int(s.stopSignal) {
		return s.serverStatus
	}
	return cmp.Or(s.commandStatus, s.serverStatus)
}

// servers returns the PIDs of the servers that descend from this process and have not exited, or that
// it has yet to reap.
func (in Init) servers() (pids []int) {
	entries, _ := os.ReadDir("/proc") // without /proc, only the command is known
	parents := map[int]int{}
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		text, _ := os.ReadFile("/proc/" + entry.Name() + "/stat") // PID (NAME) STATE PARENT ...
		_, stat, _ := strings.Cut(string(text), "(")
		end := strings.LastIndexByte(stat, ')')
		if fields := strings.Fields(stat[end+1:]); end >= 0 && len(fields) > 1 {
			parents[pid], _ = strconv.Atoi(fields[1])
			if slices.Contains(in.Servers, stat[:end]) && (fields[0] != "Z" || parents[pid] == os.Getpid()) {
				pids = append(pids, pid)
			}
		}
	}
	return slices.DeleteFunc(pids, func(pid int) bool {
		for range len(parents) { // a reused PID could form a cycle
			if pid = parents[pid]; pid == os.Getpid() {
				return false
			}
		}
		return true
	})
}

// ownsTerminal reports whether the standard input is a terminal with this process in the foreground.
func ownsTerminal() bool {
	var group int32
	_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, 0, syscall.TIOCGPGRP, uintptr(unsafe.Pointer(&group)))
	return errno == 0 && int(group) == syscall.Getpgrp()
}
