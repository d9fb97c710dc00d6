package pipeline

import (
	"context"
	"sync"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/router"
)

// EVAL caches a script only in the group that runs it. This node must assume that a script it does not know may
// publish, so every EVALSHA of such a script would force a flush of the batch. To avoid that, this file asks the other
// groups for the script once, and remembers whether it may publish.

// maxForeignScripts is the number of entries at which foreignScripts is cleared.
const maxForeignScripts = 4096

// foreignScripts records whether the scripts of other groups may publish. A digest always names the same source, so no
// entry becomes outdated.
type foreignScripts struct {
	mu        sync.RWMutex
	publishes map[string]bool // by digest
}

func (f *foreignScripts) find(digest []byte) (publishes, known bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	publishes, known = f.publishes[string(digest)]
	return publishes, known
}

func (f *foreignScripts) add(digest []byte, publishes bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.publishes == nil || len(f.publishes) >= maxForeignScripts {
		f.publishes = make(map[string]bool)
	}
	f.publishes[string(digest)] = publishes
}

// declBySource makes Machine.MayPublish judge a call by its arguments alone.
var declBySource = &spec.Command{Runs: spec.BySource}

// scriptMayPublish is like Machine.MayPublish, but also knows the scripts that inspectScripts has found.
func (b *Batch) scriptMayPublish(decl *spec.Command, args [][]byte) bool {
	if may := b.cfg.Machine.MayPublish(decl, args); !may || decl.Runs != spec.BySHA {
		return may
	}
	_, skip := decl.Bare()
	publishes, known := b.cfg.foreignScripts.find(args[skip+1])
	return publishes || !known || b.cfg.Machine.MayPublish(declBySource, args[skip:])
}

// inspectScripts looks in all groups for the item's scripts that this node does not know. The batch must be empty.
func (b *Batch) inspectScripts(it *item) {
	for decl, args := range it.commands {
		if decl.Runs != spec.BySHA {
			continue
		}
		_, skip := decl.Bare()
		digest := args[skip+1]
		if _, known := b.cfg.foreignScripts.find(digest); known {
			continue
		}
		if _, cached := b.cfg.Machine.ScriptText(digest); cached {
			continue
		}
		_ = b.UseRouter(nil, func(ctx context.Context, c *router.Client, caller router.Caller) error {
			if text, found := c.FindScript(ctx, caller, digest); found {
				b.cfg.foreignScripts.add(digest, b.cfg.Machine.MayPublish(declBySource, [][]byte{nil, text}))
			}
			return nil // the script stays unknown
		})
	}
}
