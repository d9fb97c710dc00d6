package cli

import (
	"context"
	"errors"
	"runtime/debug"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/offline"
)

// switchDrainTimeout is how long a switch waits for clients. It is short, because their commands wait for a
// leader that will not return.
const switchDrainTimeout = 200 * time.Millisecond

// restart is the result of a node that has stopped to move to another cluster, and must be started again.
type restart struct {
	failure string // why the node is still in its old cluster, or ""
}

func (restart) Error() string { return "the node must be started again" }

func (p *process) switcher() *offline.Switcher {
	return &offline.Switcher{Dir: p.cfg.DataDir, Keys: p.keys}
}

// switchCluster stops the node and moves its data directory. It returns a restart unless the node cannot be stopped.
func (p *process) switchCluster(s api.Switch) error {
	if s.Promote != nil {
		p.log.Warn("promoting this learner to the first voter of a new cluster", "old-cluster", s.Promote.Cluster, "user", s.Promote.User)
	} else {
		p.log.Warn("moving this node's data aside, to join the cluster that has replaced its own", "cluster", s.Cluster)
	}
	err := p.stopForSwitch()
	if err != nil {
		return err
	}
	if state := p.machine.Detach(); s.Promote != nil {
		err = p.switcher().Promote(s.Promote, state)
	} else {
		err = p.switcher().Join(s)
	}
	debug.FreeOSMemory() // the data is about to be loaded again
	if err != nil {
		p.log.Error("cannot move this node to the new cluster", "error", err)
		return restart{err.Error()}
	}
	return restart{}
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
