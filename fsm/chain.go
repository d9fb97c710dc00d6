package fsm

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// errChainStopped stands in for the reply to a command that its chain did not reach. No client sees it, but a forwarding
// follower knows from a reply that the entry has dealt with the proposal.
const errChainStopped resp.Error = "TRYAGAIN an earlier command of the connection must wait"

// runChain is runPipeline for a proposal that has a Chain. The chain stops at the first logged command that must block or
// whose slot is not served. A read never stops it, because other replicas do not see reads.
func (a *applier) runChain(i int, p *entry.Proposal, w *resp.Writer) {
	stopped := slices.Contains(a.stoppedChains, p.Chain)
	for j := range p.Commands {
		cmd, mark := &p.Commands[j], w.Mark()
		if !stopped {
			stopped = !cmd.Read && p.Blocked && a.mayBlock(cmd)
			if !stopped {
				empty := a.runInPipeline(i, p, j, w)
				if a.cut.Set {
					return
				}
				stopped = !cmd.Read && (cmd.Unserved || empty && a.mayBlock(cmd))
			}
			if !stopped {
				continue
			}
			a.stoppedChains = append(a.stoppedChains, p.Chain)
		}
		cmd.Unserved = true
		w.Truncate(mark)
		w.Error(errChainStopped)
	}
}

func (a *applier) mayBlock(cmd *entry.Command) bool {
	_, waits := a.waitOf(cmd)
	return waits
}

// Takes calls fn for each key from which a blocking command of p may take data.
func (m *Machine) Takes(p *entry.Proposal, fn func(db int, key []byte)) {
	s := m.status.load()
	for i := range p.Commands {
		if cmd := &p.Commands[i]; !cmd.Read {
			if w, waits := m.waitFor(s, cmd.Args); waits {
				for _, key := range w.Keys {
					fn(p.DBOf(i), key)
				}
			}
		}
	}
}
