// Package precheck implements raftkv import --check. It inspects a running Redis or Valkey and
// reports what would block a migration or behave differently in RaftKV. It never writes to the
// server, and reads only a sample of the keys. Its knowledge of RaftKV comes from the command and
// setting declarations.
package precheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/importer"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
)

// Run writes a human-readable report to out and returns the number of findings that block the
// migration.
func Run(ctx context.Context, source client.Address, to Destination, out io.Writer) (blocking int, err error) {
	s := &checker{groups: to.Groups, databases: cmp.Or(to.Databases, fsm.BaseDatabases), used: map[string]int64{}, accessesKeys: map[string]bool{}, unknownTypes: map[string]string{}}
	first, err := s.open(ctx, source)
	if err != nil {
		return 0, err
	}
	defer first.Close()
	switch s.probe, err = importer.NewProbe(ctx, source); {
	case errors.Is(err, importer.ErrSentinel):
		return 0, err
	case err != nil:
		s.add(blocker, "An import cannot start: %s.", client.Printable(err.Error()))
		err = s.checkNode(first)
	default:
		defer s.probe.Close()
		err = s.checkMasters(ctx, first)
	}
	if err != nil {
		return 0, err
	}
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	s.reportCommands()
	s.reportSample()
	if to.Groups != nil {
		s.checkGroups(ctx)
		if first.info["cluster_enabled"] != "1" || first.info["raftkv_version"] != "" { // Redis Cluster has the same rule
			s.reportCrossSlot()
		}
	}
	return len(s.findings[blocker]), s.write(out, s.summary(first))
}

// Destination is what is known about the cluster that the data would go to. The zero value assumes the defaults.
type Destination struct {
	Groups    []importer.Group // nil unless it is sharded
	Databases int
}

// checker accumulates results across all masters.
type checker struct {
	report
	probe        *importer.Probe // nil if an import cannot start
	masters      int             // number of masters inspected
	keys, memory int64
	sampled      int
	tagged       bool              // a sampled key has a hash tag
	groups       []importer.Group  // of the destination
	databases    int               // likewise
	used         map[string]int64  // call count by command
	accessesKeys map[string]bool   // for unsupported commands: whether they read or write keys
	unknownTypes map[string]string // an example key for each unsupported type
	large        []string
}

// node is a connection to a source server.
type node struct {
	*client.Conn
	info, config map[string]string // empty if the server refused the command
	err          error             // first connection error
}

// try runs a command. ok is false if the server refused it or the connection failed.
func (n *node) try(words ...string) (v resp.Value, ok bool) {
	if n.err != nil {
		return v, false
	}
	v, err := n.Do(words...)
	if err != nil && client.Code(err) == "" {
		n.err = err
	}
	return v, err == nil
}

func (s *checker) open(ctx context.Context, address client.Address) (*node, error) {
	c, err := client.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	n := &node{Conn: c, config: map[string]string{}}
	if n.info, err = c.Info("all"); err != nil && (client.Code(err) == "" || client.Code(err) == "NOAUTH") {
		c.Close()
		return nil, err
	} else if err != nil {
		s.add(unchecked, "Version, size, databases and the commands in use: INFO is refused.")
	}
	return n, nil
}

// checkMasters inspects every server that an import would connect to.
func (s *checker) checkMasters(ctx context.Context, first *node) error {
	for _, reason := range s.probe.Refusals(ctx) {
		s.add(blocker, "%s.", client.Printable(reason.Error()))
	}
	for _, address := range s.probe.Masters() {
		if address == first.Address {
			if err := s.checkNode(first); err != nil {
				return err
			}
			continue
		}
		n, err := s.open(ctx, address)
		if err == nil {
			err = s.checkNode(n)
			n.Close()
		}
		if err != nil {
			s.add(blocker, "Cannot query a master: %s. An import needs all of them.", client.Printable(err.Error()))
		}
	}
	return s.reportCopies()
}

func (s *checker) checkNode(n *node) error {
	s.masters++
	s.memory += number(n.info["used_memory"])
	s.countCommands(n)
	s.checkSettings(n)
	s.checkUsers(n)
	s.checkCode(n)
	s.checkLibraries(n)
	s.tryCopy(n, "FUNCTION DUMP", func() error { return s.probe.CopyFunctions(n.Conn) })
	s.checkScripts(n)
	s.checkPermissions(n)
	s.checkBuffers(n)
	s.checkPeers(n)
	s.checkKeys(n)
	return n.err
}

func (s *checker) summary(n *node) string {
	if len(n.info) == 0 {
		return fmt.Sprintf("%s did not report its version. Keys sampled: %d.", n.Address, s.sampled)
	}
	what := "Redis " + cmp.Or(n.info["redis_version"], "of an unknown version")
	if v := n.info["valkey_version"]; v != "" {
		what = "Valkey " + v
	}
	if n.info["cluster_enabled"] == "1" {
		what += fmt.Sprintf(", a cluster of %d masters", s.masters)
	}
	noun := "keys"
	if s.keys == 1 {
		noun = "key"
	}
	holder, memory := s.largestNode()
	// These factors match the sizing advice in the manual.
	return fmt.Sprintf("%s is %s, with %s %s in %s of memory. Keys sampled: %s. "+
		"%s and needs roughly %s for it. Plan machines with %s of memory and %s of disk.",
		n.Address, escape(what), progress.Count(s.keys), noun, progress.Size(s.memory), progress.Count(s.sampled),
		holder, progress.Size(memory*5/2), progress.Size(max(4*memory, 1<<30)), progress.Size(3*memory+2<<30))
}

// number parses an integer, returning 0 if text is empty or invalid.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

// infoValue returns the named number from an INFO value such as "keys=1,expires=0".
func infoValue(line, name string) int64 {
	_, rest, _ := strings.Cut(","+line, ","+name+"=")
	value, _, _ := strings.Cut(rest, ",")
	return number(value)
}
