//go:build integration

package security

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
	servercommands "github.com/raftkv/raftkv/server/commands"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// values maps the name of a setting, "requirepass" or a user to its value. A user's value is its password.
type values map[string]string

var (
	modelUsers     = []string{"ann", "bob", "eve"}
	modelPasswords = []string{"first", "second", "third"}
)

// modelNode is a node with the model's knowledge of it.
type modelNode struct {
	*proc.Node
	conf, acl string // paths
	files     values // what the files say now
	started   values // what they said at the last start or ACL LOAD
	// oldDisk is a copy of the data directory, and oldStarted is started as of then.
	oldDisk    string
	oldStarted values
}

// editModel drives a cluster, and predicts its values by the rule that the later change wins.
type editModel struct {
	t       *testing.T
	r       *rand.Rand
	cluster *proc.Cluster
	nodes   []*modelNode
	choices map[string][]string
	stored  values // a deleted user is ""
	joined  int
}

// TestLaterChangeWins draws edits, restarts, commands, new nodes, restored disks and failovers. After each step, it
// compares every cluster setting and user on every node with the model.
func TestLaterChangeWins(t *testing.T) {
	t.Parallel()
	first := proc.EnvInt(t, "RAFTKV_EDIT_SEED", 1)
	for seed := first; seed < first+proc.EnvInt(t, "RAFTKV_EDIT_SEEDS", 1); seed++ {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			m := newEditModel(t, uint64(seed))
			steps := []func(*modelNode) string{
				m.editFiles, m.editAndRestart, m.editAndRestart, m.editAndRestart, m.restart, m.configSet, m.configSet,
				m.setUser, m.deleteUser, m.loadUsers, m.addNode, m.failOver, m.restoreDisk,
			}
			for range tier.Size(2, 3) {
				for _, i := range m.r.Perm(len(steps)) {
					n := m.nodes[m.r.IntN(len(m.nodes))]
					t.Logf("%s: %s", n.ID, steps[i](n))
					m.check()
				}
			}
		})
	}
}

func newEditModel(t *testing.T, seed uint64) *editModel {
	m := &editModel{t: t, r: rand.New(rand.NewPCG(seed, 0)), stored: values{}, choices: map[string][]string{"requirepass": modelPasswords}}
	for _, d := range settings.InScope(settings.Cluster) {
		if m.choices[d.Name] = choicesOf(d); len(m.choices[d.Name]) < 2 {
			t.Fatalf("%s has only the values %q; add one to choicesOf", d.Name, m.choices[d.Name])
		}
	}
	initial := values{"requirepass": modelPasswords[0]}
	for _, name := range modelUsers {
		m.choices[name], initial[name] = modelPasswords, modelPasswords[0]
	}
	m.edit(initial, isSetting)
	var nodes []*proc.Node
	for range 3 {
		nodes = append(nodes, m.newNode(maps.Clone(initial)).Node)
	}
	m.cluster = proc.StartClusterOf(t, nodes...)
	m.check()
	return m
}

// choicesOf returns some valid values of a setting, as CONFIG GET shows them.
func choicesOf(d *settings.Setting) (list []string) {
	candidates := slices.Concat([]string{d.Default}, d.Choices)
	if n, err := strconv.ParseInt(d.Default, 10, 64); err == nil {
		for _, step := range []int64{2 << 30, 1 << 30, 8, -8, 1, -1} {
			candidates = append(candidates, fmt.Sprint(n+step))
		}
	}
	for _, text := range append(candidates, "0.125", "Ex", "Kg", "avg:1m:1h") {
		if v, ok := servercommands.ClusterValue(d.Name, text); ok && len(list) < max(3, len(d.Choices)) && !slices.Contains(list, servercommands.ClusterText(v)) {
			list = append(list, servercommands.ClusterText(v))
		}
	}
	return list
}

func isUser(name string) bool    { return slices.Contains(modelUsers, name) }
func isSetting(name string) bool { return !isUser(name) && name != "requirepass" }
func isAny(string) bool          { return true }

// isOwnValue reports whether each node uses its own value of an item while the cluster stores none.
func isOwnValue(name string) bool {
	return !isSetting(name) || settings.Find(name).HasNodeValue() && settings.Find(name).Flag != nil
}

func defaultOf(name string) string {
	if !isSetting(name) {
		return ""
	}
	v, _ := new(system.State).Value(name)
	return servercommands.ClusterText(v)
}

func (m *editModel) names() []string { return slices.Sorted(maps.Keys(m.choices)) }

func (m *editModel) draw(name string) string { return m.choices[name][m.r.IntN(len(m.choices[name]))] }

// edit changes or removes some of the values that match. The password is never removed.
func (m *editModel) edit(v values, matches func(string) bool) {
	for _, name := range m.names() {
		switch n := m.r.IntN(6); {
		case !matches(name):
		case n < 2:
			v[name] = m.draw(name)
		case n == 2 && name != "requirepass":
			delete(v, name)
		}
	}
}

func (m *editModel) inForce(n *modelNode, name string) string {
	if value, ok := m.stored[name]; ok {
		return value
	}
	if value, ok := n.started[name]; ok && isOwnValue(name) {
		return value
	}
	return defaultOf(name)
}

func (m *editModel) isConfigured(name string) bool {
	return slices.ContainsFunc(m.nodes, func(n *modelNode) bool { _, ok := n.started[name]; return ok })
}

// noteStart applies the rule to a start of n, whose disk remembers the values last.
func (m *editModel) noteStart(n *modelNode, last values) {
	differs := func(a, b values, name string) bool {
		x, inA := a[name]
		y, inB := b[name]
		return x != y || inA != inB
	}
	before := n.started
	n.started = maps.Clone(n.files)
	for _, name := range m.names() {
		value, configured := n.files[name]
		_, stored := m.stored[name]
		switch edited := differs(before, n.files, name) && differs(last, n.files, name); {
		case edited && (configured || isUser(name)):
			m.stored[name] = value
		case edited && stored && !m.isConfigured(name):
			m.stored[name] = defaultOf(name)
		case configured && !stored && !isOwnValue(name) && value != defaultOf(name):
			m.stored[name] = value
		}
	}
}

func (m *editModel) newNode(files values) *modelNode {
	m.joined++
	dir := m.t.TempDir()
	n := &modelNode{conf: filepath.Join(dir, "redis.conf"), acl: filepath.Join(dir, "users.acl"), files: files, started: files}
	n.Node = nodeWith(m.t, fmt.Sprint("node", m.joined), "--config", n.conf, "--aclfile", n.acl)
	n.Password, m.nodes = files["requirepass"], append(m.nodes, n)
	m.writeFiles(n)
	m.noteStart(n, files)
	return n
}

func (m *editModel) writeFiles(n *modelNode) {
	// Each node has a user of its own, so that an ACL LOAD concerns only one node's file.
	conf, acl := "", "user "+n.ID+" off\n"
	for _, name := range slices.Sorted(maps.Keys(n.files)) {
		if isUser(name) {
			acl += fmt.Sprintf("user %s on >%s +ping\n", name, n.files[name])
		} else {
			conf += fmt.Sprintf("%s %q\n", name, n.files[name])
		}
	}
	writeACL(m.t, n.conf, conf)
	writeACL(m.t, n.acl, acl)
}

func (m *editModel) editFiles(n *modelNode) string {
	m.edit(n.files, isAny)
	m.writeFiles(n)
	return "edit"
}

func (m *editModel) editAndRestart(n *modelNode) string {
	return m.editFiles(n) + " and " + m.restart(n)
}

func (m *editModel) restart(n *modelNode) string {
	n.Term()
	if n.oldDisk == "" {
		n.oldDisk, n.oldStarted = proc.CopyDir(m.t, n.Dir), maps.Clone(n.started)
	}
	m.start(n, n.started)
	return "restart"
}

func (m *editModel) start(n *modelNode, last values) {
	m.noteStart(n, last)
	m.updatePasswords()
	n.Start().WaitReady(proc.Timeout)
	m.cluster.WaitVoters(len(m.nodes))
}

func (m *editModel) restoreDisk(n *modelNode) string {
	if n.oldDisk == "" {
		return m.restart(n)
	}
	n.Term()
	proc.Must(m.t, os.RemoveAll(n.Dir))
	proc.Must(m.t, os.Rename(n.oldDisk, n.Dir))
	n.oldDisk = ""
	m.start(n, n.oldStarted)
	return "restore the disk"
}

// failOver chooses the leader that it kills, so that a seed always restarts the same nodes.
func (m *editModel) failOver(n *modelNode) string {
	proc.Eventually(m.t, proc.Timeout, n.ID+" leads", func() error {
		_, err := m.cluster.Leader().Do("RAFT.TRANSFER", n.ID)
		return err
	})
	n.Kill()
	m.cluster.Leader()
	m.start(n, n.started)
	return "lead, get killed and restart"
}

// addNode adds a node with values of its own. It has the password that a join needs, and no user that the cluster has
// never heard of.
func (m *editModel) addNode(n *modelNode) string {
	if len(m.nodes) == 5 {
		return m.restart(n)
	}
	files := values{"requirepass": m.inForce(n, "requirepass")}
	m.edit(files, func(name string) bool { return isSetting(name) || isUser(name) && m.isConfigured(name) })
	if _, stored := m.stored[system.MaxMemoryPolicy]; !stored { // otherwise the node would store the members' policy
		files[system.MaxMemoryPolicy] = m.inForce(n, system.MaxMemoryPolicy)
		for _, other := range m.nodes {
			if m.inForce(other, system.MaxMemoryPolicy) != files[system.MaxMemoryPolicy] {
				return m.restart(n)
			}
		}
	}
	added := m.newNode(files)
	added.Flags = append(added.Flags, "--join", m.cluster.Leader().Raft)
	m.cluster.Add(added.Start())
	m.cluster.WaitVoters(len(m.nodes))
	return "add " + added.ID
}

func (m *editModel) configSet(n *modelNode) string {
	changes, args := values{}, []any{"CONFIG", "SET"}
	m.edit(changes, isSetting)
	if m.r.IntN(2) == 0 {
		changes["requirepass"] = m.draw("requirepass")
	}
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		args, m.stored[name] = append(args, name, changes[name]), changes[name]
	}
	n.MustDo(args...)
	m.updatePasswords()
	return fmt.Sprint(args)
}

func (m *editModel) setUser(n *modelNode) string {
	name := modelUsers[m.r.IntN(len(modelUsers))]
	m.stored[name] = m.draw(name)
	n.MustDo("ACL", "SETUSER", name, "on", "resetpass", ">"+m.stored[name])
	return "ACL SETUSER " + name
}

func (m *editModel) deleteUser(n *modelNode) string {
	name := modelUsers[m.r.IntN(len(modelUsers))]
	if m.inForce(n, name) != "" {
		m.stored[name] = ""
	}
	n.MustDo("ACL", "DELUSER", name)
	return "ACL DELUSER " + name
}

func (m *editModel) loadUsers(n *modelNode) string {
	n.MustDo("ACL", "LOAD")
	for _, name := range modelUsers {
		if m.stored[name], n.started[name] = n.files[name], n.files[name]; n.files[name] == "" {
			delete(n.started, name)
		}
	}
	return "ACL LOAD"
}

func (m *editModel) updatePasswords() {
	for _, n := range m.nodes {
		if want := m.inForce(n, "requirepass"); n.Password != want {
			n.SetPassword(want)
		}
	}
}

func (m *editModel) check() {
	m.t.Helper()
	for _, n := range m.nodes {
		awaitReply(m.t, n.Node, "0 <nil>", "DBSIZE") // a read barrier
		got, err := n.Client().ConfigGet(ctx, "*").Result()
		proc.Must(m.t, err)
		var logins []string
		var replies string
		for _, name := range m.names() {
			want := m.inForce(n, name)
			if isSetting(name) {
				if got[name] != want {
					m.t.Fatalf("%s: %s is %q, want %q", n.ID, name, got[name], want)
				}
				continue
			}
			for _, password := range modelPasswords {
				logins = append(logins, "AUTH "+strings.Replace(name, "requirepass", "default", 1)+" "+password)
				replies += map[bool]string{true: "+OK\r\n", false: wrongPass}[password == want]
			}
		}
		c := dialAs(m.t, n.Node, "", "")
		if got := c.last(logins...)(); got != replies {
			m.t.Fatalf("%s: %q: got %q, want %q", n.ID, logins, got, replies)
		}
		c.Close()
	}
}
