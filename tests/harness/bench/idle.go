//go:build linux

package bench

import (
	"context"
)

// IdleUsage is the resource usage of one process without clients. A system has one per process,
// leader first.
type IdleUsage struct {
	System   string  `json:"system"`
	Switches float64 `json:"switches_per_second"`
	Busy     float64 `json:"share_of_a_core"`
}

// idleUsage measures RaftKV and Redis a few seconds after their last write.
func (r *runner) idleUsage(ctx context.Context) error {
	l, err := r.startPair(ctx)
	if err != nil {
		return err
	}
	st := &rotation{runner: r, servers: l.servers()} // both are idle, so neither is paused
	defer st.close()
	if err := r.fillPair(ctx, l, r.Scale.Keys); err != nil {
		return err
	}
	var pids []int
	var all []IdleUsage
	for _, s := range l.servers() {
		own, err := leaderFirst(ctx, s)
		if err != nil {
			return err
		}
		for _, pid := range own {
			pids, all = append(pids, pid), append(all, IdleUsage{System: s.Name()})
		}
	}
	duration := r.Scale.Idle / 6
	if err := pause(ctx, duration); err != nil {
		return err
	}
	used, err := usedBy(pids, func() error { return pause(ctx, duration) })
	if err != nil {
		return err
	}
	for i, u := range used {
		all[i].Switches, all[i].Busy = float64(u.Switches)/duration.Seconds(), u.CPU.Seconds()/duration.Seconds()
	}
	r.res.Rest = all
	return nil
}
