package cli

import (
	"context"
	"errors"
	"runtime/debug"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/offline"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/users"
)

// switchDrainTimeout is how long a switch waits for clients. It is short, because their commands wait for a
// leader that will not return.
const switchDrainTimeout = 200 * time.Millisecond

// restart is the result of a node that has stopped to move to another cluster, and must be started again.
type restart struct {
	happened bool   // unset at the first start
	failure  string // why the node is still in its old cluster, or ""
	// inherited keeps a promoted node closed, although the members that it had its password from are gone.
	inherited users.Restrictions
}

func (restart) Error() string { return "the node must be started again" }

func (p *process) switcher() *offline.Switcher {
	return &offline.Switcher{Dir: p.cfg.DataDir, Keys: p.keys, Scratch: p.newScratch(p.cfg.DataDir)}
}

// switchCluster stops the node and moves its data directory. It returns a restart unless the node cannot be stopped.
func (p *process) switchCluster(s api.Switch) error {
	var next restart
	if s.Promote != nil {
		next.inherited = p.server.Inherited()
		p.log.Warn("promoting this learner to the first voter of a new cluster", "old-cluster", s.Promote.Cluster, "user", s.Promote.User)
	} else if s.FallBack {
		p.log.Warn("the new cluster has fallen silent before sending its data; keeping this node's old data ready for another promotion")
	} else {
		p.log.Warn("moving this node's data aside, to join the cluster that has replaced its own", "cluster", s.Cluster)
	}
	state := p.node.Promoter().State(context.Background(), false)
	wasRetired := state.Role == api.Retired && !state.Standby
	err := p.stopForSwitch()
	if err != nil {
		return err
	}
	if data := p.machine.Detach(); s.Promote != nil {
		err = p.switcher().Promote(s.Promote, data)
	} else if s.FallBack {
		err = p.switcher().FallBack()
	} else {
		err = p.switcher().Join(s)
	}
	debug.FreeOSMemory() // the data is about to be loaded again
	if err := p.resetSettings(wasRetired); err != nil {
		return err
	}
	if err != nil {
		p.log.Error("cannot move this node to the new cluster", "error", err)
		next.failure = err.Error()
	}
	return next
}

// resetSettings drops the values that the old cluster has given the node. A retired node also drops those that
// clients have set on it, because they may belong to the lost history.
func (p *process) resetSettings(wasRetired bool) error {
	configured, err := newSettings(p.cfg)
	if err != nil {
		return err
	}
	scopes := []settings.Scope{settings.Cluster}
	if wasRetired {
		scopes = append(scopes, settings.Node, settings.PerNode, settings.Inert)
	}
	p.settings.Reset(configured, scopes...)
	return nil
}

func (p *process) stopForSwitch() error {
	ctx, cancel := context.WithTimeout(context.Background(), switchDrainTimeout)
	defer cancel()
	var drained sync.WaitGroup
	drained.Go(func() { _ = p.server.Shutdown(ctx) }) // the errors only report dropped clients
	drained.Go(func() { _ = p.http.Shutdown(ctx) })
	drained.Wait()
	p.serving.Wait()
	p.stopTasks()
	p.backups.archiver.Close()
	err := p.node.Stop(ctx)
	select {
	case fatal := <-p.node.Fatal():
		return errors.Join(fatal, err)
	default:
		return err
	}
}
