package inspect

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/server/observe/slowlog"
)

// maxSlowRequests limits the requests in one node's SlowReport.
const maxSlowRequests = 50

// A SlowReport lists a node's slowest recent requests, slowest first, and explains them.
type SlowReport struct {
	Threshold int64         `json:"threshold_usec"` // slowlog-log-slower-than
	Causes    []SlowCause   `json:"causes"`
	Requests  []SlowRequest `json:"requests"`
}

// A SlowCause is a slowlog.Cause in JSON.
type SlowCause struct {
	Stage   string `json:"stage"`
	Percent int    `json:"percent"`
	Advice  string `json:"advice"`
}

// A SlowRequest is a slowlog.Request in JSON. Durations are in microseconds.
type SlowRequest struct {
	Time     time.Time        `json:"time"`
	Took     int64            `json:"usec"`
	Args     [][]byte         `json:"args"` // base64, because arguments may be binary
	Commands int              `json:"commands"`
	Client   string           `json:"client"`
	Name     string           `json:"name"`
	Stages   map[string]int64 `json:"stages"`
	// Followers holds each follower's time to acknowledge, or -1 if the write committed without it.
	Followers map[string]int64 `json:"followers"`
}

// Slow returns the slow requests of each responsive member.
func (in *Inspector) Slow(ctx context.Context) map[string]SlowReport {
	return askLive(ctx, in, topicSlow, struct{}{})
}

func (in *Inspector) handleSlow(context.Context, struct{}) (SlowReport, error) {
	requests := in.cfg.Slowlog.Requests.Slowest()
	r := SlowReport{Threshold: in.cfg.Slowlog.Threshold.Load(), Causes: []SlowCause{}, Requests: []SlowRequest{}}
	for _, c := range slowlog.Explain(requests, in.cfg.Cluster.Local().Timings.Peers, time.Now()) {
		r.Causes = append(r.Causes, SlowCause{c.Stage.String(), c.Percent, c.Advice})
	}
	for i := range min(len(requests), maxSlowRequests) {
		r.Requests = append(r.Requests, newSlowRequest(&requests[i]))
	}
	return r, nil
}

func newSlowRequest(q *slowlog.Request) SlowRequest {
	r := SlowRequest{
		Time: q.At, Took: q.Took.Microseconds(), Commands: q.Commands, Client: q.Addr, Name: q.Name,
		Stages: map[string]int64{}, Followers: map[string]int64{},
	}
	for _, arg := range q.Args {
		r.Args = append(r.Args, []byte(arg))
	}
	for stage := range slowlog.NumStages {
		r.Stages[stage.String()] = q.Stages[stage].Microseconds()
	}
	for _, f := range q.Followers {
		if r.Followers[f.ID] = f.Took.Microseconds(); f.Took < 0 {
			r.Followers[f.ID] = -1
		}
	}
	return r
}
