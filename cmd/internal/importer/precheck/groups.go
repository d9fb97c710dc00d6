package precheck

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/importer"
	"github.com/raftkv/raftkv/cmd/internal/importer/translate"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// checkGroups compares each group's share of the data with its memory limit.
func (s *checker) checkGroups(ctx context.Context) {
	for _, g := range s.groups {
		limit, err := maxMemory(ctx, g)
		if need := s.shareOf(g); err != nil {
			s.add(unchecked, "The memory limit of group %s: %s.", escape(g.Name), escape(err.Error()))
		} else if limit > 0 && need > limit {
			s.add(action, "Group %s would get roughly %s, but its maxmemory is %s. Raise it or add groups, or the import may stop with OOM.",
				escape(g.Name), progress.Size(need), progress.Size(limit))
		}
	}
	if s.tagged {
		s.add(note, "Some keys have hash tags, so the groups may fill unevenly. The estimates assume that all slots are equally large.")
	}
}

func (s *checker) shareOf(g importer.Group) int64 { return s.memory * int64(g.Slots) / resp.Slots }

func maxMemory(ctx context.Context, g importer.Group) (int64, error) {
	c, err := g.DialLeader(ctx)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	info, err := c.Info("memory")
	return number(info["maxmemory"]), err
}

// largestNode describes the nodes that get the most data, and returns that data's size in the source.
func (s *checker) largestNode() (text string, memory int64) {
	if s.groups == nil {
		return "Every RaftKV node holds all the data", s.memory
	}
	g := slices.MaxFunc(s.groups, func(a, b importer.Group) int { return a.Slots - b.Slots })
	return fmt.Sprintf("Every node of the largest of the %d groups holds %d%% of the data", len(s.groups), 100*g.Slots/resp.Slots), s.shareOf(g)
}

// reportCrossSlot lists the commands in use that can mix slots. The server's statistics do not show
// keys, but without hash tags two keys almost never share a slot.
func (s *checker) reportCrossSlot() {
	var stopping, other []string
	for name := range s.used {
		c, shown := declared()[name], strings.ToUpper(name)
		required := 0 // key arguments at fixed positions
		for _, k := range c.Keys {
			if !k.Unknown && k.Keyword == "" {
				required++
			}
		}
		switch {
		case required > 1 && c.Kind == spec.Write && !translate.Splittable(&c):
			stopping = append(stopping, shown)
		case name == "exec" || name == "swapdb" || len(c.Keys) > 1 || slices.ContainsFunc(c.Keys, isKeyList):
			other = append(other, shown)
		}
	}
	level := action
	if !s.tagged && s.sampled > 0 {
		level = blocker
	}
	if len(stopping) > 0 {
		s.add(level, "An import into several groups stops at the first of these commands whose keys are in different slots: %s. "+
			"Give their keys a common hash tag, or import into a cluster of one group.", list(stopping))
	}
	if len(other) > 0 {
		s.add(action, "With several groups, a command, transaction or script must stay within one slot. Check how your application uses: %s.", list(other))
	}
}

func isKeyList(k spec.KeySpec) bool { return k.Flags&spec.NotKey == 0 && (k.Last != 0 || k.KeyCount) }
