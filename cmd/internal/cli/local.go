package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

const (
	// formTimeout limits how long the nodes may take to form a cluster.
	formTimeout  = time.Minute
	pollInterval = 100 * time.Millisecond
	// stopTimeout limits how long the nodes may take to exit. It slightly exceeds a node's own
	// shutdownTimeout.
	stopTimeout = 12 * time.Second
)

// localCluster supervises the node processes of raftkv run-local.
type localCluster struct {
	cfg      *config.Local
	binary   string
	args     []string // arguments of run-local, printed in the restart hint
	nodes    []*localNode
	exits    chan *localNode
	lostNode bool // a node exited before shutdown
	out      io.Writer
}

// localNode is a child process of a localCluster.
type localNode struct {
	*config.Config
	cmd  *exec.Cmd
	log  string // path of the log file
	done bool   // the process has exited; accessed only by the supervising goroutine
	err  error  // result of cmd.Wait; valid once done is set
}

// runLocal starts a local cluster, prints usage hints, and runs until it is interrupted.
func runLocal(args []string, env environment) error {
	cfg, done, err := config.ParseLocal(args, env.stdout)
	if err != nil || done {
		return err
	}
	if _, err := cfg.LoadKeys(); err != nil {
		return err
	}
	cfg.ChooseForwardPort(canListen)
	// Pdeathsig (see sysProcAttr) fires when the parent thread exits, so pin this goroutine to its
	// thread.
	runtime.LockOSThread()
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	defer signal.Stop(signals)
	r := &localCluster{cfg: cfg, args: append([]string{"run-local"}, args...), exits: make(chan *localNode, cfg.Groups*config.LocalNodes), out: env.stdout}
	if r.binary, err = os.Executable(); err != nil {
		return err
	}
	for n := 1; n <= cfg.Groups*config.LocalNodes; n++ {
		node := cfg.Node(n)
		r.nodes = append(r.nodes, &localNode{Config: node, log: filepath.Join(cfg.DataDir, node.NodeID+".log")})
	}
	if err := cmp.Or(r.checkPorts(), r.checkGroups()); err != nil {
		return err
	}
	if err := os.MkdirAll(cfg.DataDir, 0o700); err != nil {
		return fmt.Errorf("cannot use --data-dir %s: %w", cfg.DataDir, err)
	}
	err = r.supervise(signals)
	if err = cmp.Or(err, r.stop(signals)); err == nil {
		r.printDataHint()
	}
	return err
}

// supervise starts the nodes and returns on a signal, on a startup failure, or when all nodes have
// exited.
func (r *localCluster) supervise(signals <-chan os.Signal) error {
	for _, n := range r.nodes {
		if err := r.startNode(n); err != nil {
			return err
		}
	}
	st, stopped, err := r.waitForCluster(signals)
	if err == nil && !stopped && r.cfg.Groups > 1 {
		st, stopped, err = r.waitForGroups(signals, st)
	}
	if err != nil || stopped {
		return err
	}
	if r.cfg.Groups > 1 {
		r.printGroups(st)
	} else {
		r.printUsage(st)
	}
	for {
		select {
		case <-signals:
			return nil
		case n := <-r.exits:
			n.done = true
			r.reportExit(n)
			if r.alive() == 0 {
				return fmt.Errorf("all %s have exited", r.size())
			}
		}
	}
}

// size describes the number of nodes.
func (r *localCluster) size() string {
	if r.cfg.Groups > 1 {
		return fmt.Sprint(r.cfg.Groups, " groups of three nodes")
	}
	return "three nodes"
}

// canListen reports whether addr is free.
func canListen(addr string) bool {
	ln, err := net.Listen("tcp", addr)
	if err == nil {
		ln.Close()
	}
	return err == nil
}

// checkPorts verifies that all the nodes' ports are free.
func (r *localCluster) checkPorts() error {
	for _, n := range r.nodes {
		for _, a := range []struct{ addr, flag, variable, example string }{
			{n.RESPAddr, "--port", "PORT", "7379"},
			{n.HTTPAddr, "--http-port", "HTTP_PORT", "9080"},
			{n.RaftAddr, "--raft-port", "RAFT_PORT", "9000"},
			{n.ForwardAddr, "--forward-port", "", ""},
			{n.SentinelAddr, "--sentinel-port", "", ""},
		} {
			if a.addr == "" {
				continue
			}
			ln, err := net.Listen("tcp", a.addr)
			if err != nil {
				if errors.Is(err, syscall.EADDRINUSE) && a.variable == "" {
					return fmt.Errorf("%s (for %s) is already in use: choose another %s", a.addr, n.NodeID, a.flag)
				}
				if errors.Is(err, syscall.EADDRINUSE) {
					return fmt.Errorf("%s (for %s) is already in use. Is another make run still running? Stop it, or choose other ports, for example make run %s=%s (or raftkv run-local %s %s)",
						a.addr, n.NodeID, a.variable, a.example, a.flag, a.example)
				}
				return explainListen(a.flag, a.addr, err)
			}
			ln.Close()
		}
	}
	return nil
}

func (n *localNode) arguments() []string {
	args := []string{
		"--node-id", n.NodeID, "--resp-addr", n.RESPAddr, "--http-addr", n.HTTPAddr,
		"--raft-addr", n.RaftAddr, "--data-dir", n.DataDir,
	}
	if n.Network == "wan" {
		args = append(args, "--network", n.Network)
	}
	if n.FollowerMode == "forward" {
		args = append(args, "--follower-mode", n.FollowerMode)
	}
	if n.FollowerRole == "replica" {
		args = append(args, "--follower-role", n.FollowerRole)
	}
	if n.ForwardAddr != "" {
		args = append(args, "--forward-addr", n.ForwardAddr)
	}
	if n.SentinelAddr != "" {
		args = append(args, "--sentinel-addr", n.SentinelAddr)
	}
	if n.CrossSlot != "" {
		args = append(args, "--cross-slot", n.CrossSlot)
	}
	if n.EncryptionKeyFile != "" {
		args = append(args, "--encryption-key-file", n.EncryptionKeyFile)
	}
	if n.Group != "" {
		args = append(args, "--group", n.Group, "--home", strings.Join(n.Home, ","))
	}
	if len(n.Join) > 0 {
		args = append(args, "--join", strings.Join(n.Join, ","))
	}
	return args
}

// startNode runs n as a child process of the current binary.
func (r *localCluster) startNode(n *localNode) error {
	log, err := os.OpenFile(n.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	n.cmd = exec.Command(r.binary, n.arguments()...)
	n.cmd.Stdout, n.cmd.Stderr = log, log
	n.cmd.SysProcAttr = sysProcAttr()
	// Drop RAFTKV_* variables: they are meant for some other node and would apply to all nodes.
	for _, e := range os.Environ() {
		if !strings.HasPrefix(e, "RAFTKV_") {
			n.cmd.Env = append(n.cmd.Env, e)
		}
	}
	if err := n.cmd.Start(); err != nil {
		n.done = true
		return fmt.Errorf("%s: %w", n.NodeID, err)
	}
	go func() {
		n.err = n.cmd.Wait()
		r.exits <- n
	}()
	return nil
}

// localStatus is the subset of GET /status that run-local uses.
type localStatus struct {
	Nodes []struct {
		ID         string  `json:"id"`
		Role       string  `json:"role"`
		Raft       string  `json:"raft"`
		RESP       string  `json:"resp"`
		HTTP       string  `json:"http"`
		MatchIndex *uint64 `json:"match_index"`
	} `json:"nodes"`
	Findings []diagnosis.Finding `json:"findings"`
	diagnosis.Sharding
}

// formed reports whether the cluster has a leader and all nodes are responsive voters.
func (s *localStatus) formed() bool {
	leaders, voters := 0, 0
	for _, n := range s.Nodes {
		if n.MatchIndex == nil {
			return false
		}
		switch n.Role {
		case "leader":
			leaders++
			voters++
		case "follower":
			voters++
		}
	}
	return leaders == 1 && voters == config.LocalNodes
}

// hasAddresses reports whether s lists the current addresses of all nodes.
func (s *localStatus) hasAddresses(nodes []*localNode) bool {
	named := 0
	for _, n := range nodes {
		for _, m := range s.Nodes {
			if m.ID == n.NodeID && m.Raft == n.RaftAddr && m.RESP == n.RESPAddr && m.HTTP == n.HTTPAddr {
				named++
			}
		}
	}
	return named == len(nodes)
}

// converged reports whether every node of the first group knows the current addresses of its peers,
// which it needs to redirect clients.
func (r *localCluster) converged() bool {
	group := r.nodes[:config.LocalNodes]
	for _, n := range group {
		if st, err := fetchStatus(n); err != nil || !st.formed() || !st.hasAddresses(group) {
			return false
		}
	}
	return true
}

// waitForCluster waits until the nodes have formed a cluster. stopped is true if a signal
// interrupted the wait.
func (r *localCluster) waitForCluster(signals <-chan os.Signal) (st *localStatus, stopped bool, err error) {
	fmt.Fprintf(r.out, "Starting %s, data and logs in %s ...\n", r.size(), r.cfg.DataDir)
	timeout := time.NewTimer(formTimeout)
	defer timeout.Stop()
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for {
		select {
		case <-signals:
			return nil, true, nil
		case n := <-r.exits:
			n.done = true
			return nil, false, fmt.Errorf("%s did not start: %s", n.NodeID, lastLine(n.log))
		case <-timeout.C:
			return nil, false, fmt.Errorf("the nodes did not form a cluster within %s: see %s/node*.log", formTimeout, r.cfg.DataDir)
		case <-poll.C:
			if st, err := fetchStatus(r.nodes[0]); err == nil && st.formed() && r.converged() {
				return st, false, nil
			}
		}
	}
}

func fetchStatus(n *localNode) (*localStatus, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.HTTPAddr+"/status", nil)
	if err != nil {
		return nil, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	st := new(localStatus)
	return st, json.NewDecoder(res.Body).Decode(st)
}

// printUsage prints the node table and example commands.
func (r *localCluster) printUsage(st *localStatus) {
	roles := make(map[string]string)
	for _, n := range st.Nodes {
		roles[n.ID] = n.Role
	}
	fmt.Fprint(r.out, "\nA three-node cluster is running:\n\n")
	table := tabwriter.NewWriter(r.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "  NODE\tROLE\tREDIS CLIENTS\tFORWARDING\tHTTP\tRAFT\tPID\tLOG")
	leader := r.nodes[0]
	for _, n := range r.nodes {
		fmt.Fprintf(table, "  %s\t%s\t%s\t%s\t%s\t%s\t%d\t%s\n",
			n.NodeID, roles[n.NodeID], n.RESPAddr, cmp.Or(n.ForwardAddr, "-"), n.HTTPAddr, n.RaftAddr, n.cmd.Process.Pid, n.log)
		if roles[n.NodeID] == "leader" {
			leader = n
		}
	}
	table.Flush()
	port, survivor := r.cfg.Port, r.nodes[1]
	if survivor == leader {
		survivor = r.nodes[0]
	}
	fmt.Fprintf(r.out, `
Try, in another shell:

  redis-cli -c -p %d SET greeting hello
  redis-cli -c -p %d GET greeting
  redis-cli -p %d RAFT.STATUS
  curl -L -X PUT http://%s/key/greeting -d '{"value": "hi"}'
  curl -L http://%s/key/greeting
  curl http://%s/status
%s
The console is at http://%s/. Kill the leader, then read again from another node:

  kill -9 %d

Killed nodes are not restarted; the command to restart one will be printed here. Ctrl-C stops all nodes.
`, port, port+1, port, r.nodes[1].HTTPAddr, r.nodes[2].HTTPAddr, r.nodes[0].HTTPAddr, r.extraPortExamples(), survivor.HTTPAddr, leader.cmd.Process.Pid)
}

// extraPortExamples returns example commands for the optional ports that are enabled.
func (r *localCluster) extraPortExamples() (lines string) {
	if port := r.cfg.SentinelPort; port != 0 {
		lines += fmt.Sprintf("  redis-cli -p %d SENTINEL GET-MASTER-ADDR-BY-NAME mymaster\n", port)
	}
	if port := r.cfg.ForwardPort; port != nil && *port != 0 {
		lines += "\nA client without cluster support can use any forwarding port:\n\n"
		lines += fmt.Sprintf("  redis-cli -p %d GET greeting\n", *port+1)
	}
	return lines
}

// reportExit prints that n has exited and how to restart it.
func (r *localCluster) reportExit(n *localNode) {
	r.lostNode = true
	how := "exited"
	if n.err != nil {
		how = "exited (" + n.err.Error() + ")"
	}
	fmt.Fprintf(r.out, "\n%s (process %d) has %s. To restart it, run this in another shell in the same directory (and stop it there with Ctrl-C):\n\n  %s\n",
		n.NodeID, n.cmd.Process.Pid, how, commandLine(r.binary, n.arguments()))
}

func (r *localCluster) alive() int {
	alive := 0
	for _, n := range r.nodes {
		if n.cmd != nil && !n.done {
			alive++
		}
	}
	return alive
}

// stop sends SIGTERM to the running nodes and waits for them. It kills them after stopTimeout or a
// second signal. It returns an error if a node fails or times out.
func (r *localCluster) stop(signals <-chan os.Signal) (err error) {
	if r.alive() == 0 {
		return nil
	}
	fmt.Fprintln(r.out, "\nStopping the nodes ...")
	r.signal(syscall.SIGTERM)
	timeout := time.NewTimer(stopTimeout)
	defer timeout.Stop()
	for r.alive() > 0 {
		select {
		case n := <-r.exits:
			n.done = true
			if n.err != nil {
				fmt.Fprintf(r.out, "%s: %v: %s\n", n.NodeID, n.err, lastLine(n.log))
			}
			if n.cmd.ProcessState.ExitCode() > 0 {
				err = fmt.Errorf("%s did not stop cleanly: see %s", n.NodeID, n.log)
			}
		case <-signals:
			r.signal(syscall.SIGKILL)
		case <-timeout.C:
			fmt.Fprintln(r.out, "Some nodes did not stop in time; killing them.")
			err = errors.New("some nodes had to be killed")
			r.signal(syscall.SIGKILL)
		}
	}
	all := "All stopped"
	if r.lostNode {
		all += ", except nodes that you restarted manually"
	}
	fmt.Fprintln(r.out, all+".")
	return err
}

// printDataHint prints how to reuse or delete the data. It must not be called after an error,
// because another cluster may be using the directory.
func (r *localCluster) printDataHint() {
	// The suggested rm matches only the nodes' files; the directory may contain others.
	files := fmt.Sprintf("%s[123] %[1]s[123].log", shellQuote(filepath.Join(r.cfg.DataDir, "node")))
	if r.cfg.Groups > 1 {
		files += fmt.Sprintf(" %s[1-9]*-node[123] %[1]s[1-9]*-node[123].log", shellQuote(filepath.Join(r.cfg.DataDir, "g")))
	}
	fmt.Fprintf(r.out, "The data is kept in %s. Use the first command to resume, or the second to delete it:\n\n  %s\n  rm -rf %s\n",
		r.cfg.DataDir, commandLine(r.binary, r.args), files)
}

func (r *localCluster) signal(s syscall.Signal) {
	for _, n := range r.nodes {
		if n.cmd != nil && !n.done {
			_ = n.cmd.Process.Signal(s) // it may have just exited
		}
	}
}

// lastLine returns the last line of a log file, where a node that failed to start reports the
// reason.
func lastLine(path string) string {
	const tail = 4096
	f, err := os.Open(path)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > tail {
		_, _ = f.Seek(-tail, io.SeekEnd) // on failure, read the whole file
	}
	data, err := io.ReadAll(f)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(data)), "\n")
	return strings.TrimPrefix(lines[len(lines)-1], "raftkv: ")
}

// commandLine formats a command for pasting into a shell.
func commandLine(binary string, args []string) string {
	if wd, err := os.Getwd(); err == nil {
		if rel, err := filepath.Rel(wd, binary); err == nil && !strings.HasPrefix(rel, "..") {
			binary = "./" + rel
		}
	}
	words := []string{shellQuote(binary)}
	for _, a := range args {
		words = append(words, shellQuote(a))
	}
	return strings.Join(words, " ")
}

func shellQuote(word string) string {
	const plain = "-_./:,=@%+abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	if word != "" && strings.Trim(word, plain) == "" {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
