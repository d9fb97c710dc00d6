package promote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/fsm/shard"
)

// addGroups makes the home group list the promoted groups, and waits until they serve their slots. lost names the
// groups that are down and have no learners.
func (r *run) addGroups(ctx context.Context, groups []*group, lost []string) error {
	if !slices.ContainsFunc(groups, func(g *group) bool { return g.first.isSharded() }) {
		return nil
	}
	request := []string{"RAFT.PROMOTE", "GROUPS"}
	if len(lost) > 0 {
		request = append(request, "FORCE")
	}
	for _, g := range groups {
		if g.name != shard.Home {
			request = append(request, g.name, g.first.Self.Raft)
		}
	}
	homes := r.homeNodes(groups)
	if len(homes) == 0 {
		return errors.New("the home group's addresses are unknown; name its learners too")
	}
	err := r.repeat(ctx, func() error {
		err := homes[0].change(ctx, request...)
		if errors.Is(err, admin.ErrNoAnswer) {
			homes = append(homes[1:], homes[0])
		}
		return retryable(err, "the home group to add the promoted groups")
	})
	if err != nil {
		return err
	}
	return r.repeat(ctx, func() error { return checkServing(ctx, homes[0], groups, lost) })
}

// homeNodes returns the nodes through which to reach the home group.
func (r *run) homeNodes(groups []*group) (nodes []*node) {
	if i := slices.IndexFunc(groups, func(g *group) bool { return g.name == shard.Home }); i >= 0 {
		return []*node{groups[i].first}
	}
	for _, g := range groups {
		for _, contact := range g.first.Groups {
			for i := 0; contact.Name == shard.Home && i < len(contact.RESP); i++ {
				nodes = append(nodes, r.open(g.first.addr.At(contact.RESP[i])))
			}
		}
	}
	return nodes
}

// checkServing returns nil if the promoted groups are active.
func checkServing(ctx context.Context, home *node, groups []*group, lost []string) error {
	list, err := home.session.Do(ctx, admin.QueryTimeout, "RAFT.GROUP", "LIST")
	if err != nil {
		return retryable(err, "the home group to answer")
	}
	var inactive []string
	for _, item := range list.Elems {
		name, status := admin.Field(item, "name").Text(), shard.Status(admin.Field(item, "status").Text())
		switch {
		case status == shard.Active:
		case slices.Contains(lost, name) && status != shard.Recovered:
			return fmt.Errorf("the learners are promoted, but serve no keys while group %s is down: start an empty group of that name, and run RAFT.GROUP ADD %[1]s RAFT-ADDR FORCE at %s", name, home.addr)
		case slices.ContainsFunc(groups, func(g *group) bool { return g.name == name }):
			inactive = append(inactive, name)
		}
	}
	if len(inactive) > 0 {
		return waitingFor("these groups to find out which slots they own: " + strings.Join(inactive, ", "))
	}
	return nil
}
