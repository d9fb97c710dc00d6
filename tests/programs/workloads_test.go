//go:build integration

package programs

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// workloads lists typical application workloads, with the output they produce on a real Redis.
var workloads = []struct {
	name   string
	worker []string // runs in the background
	run    []string
	want   string
	// listens is set if the workload relies on Pub/Sub messages, which kill -9 may lose.
	listens bool
}{
	{
		name: "BullMQ",
		run:  []string{"node", "bullmq.js"},
		want: `
by priority first second last
squares 1 4 9 16
later true
after failures 2
parent 61
done 12
two at a time true
scheduler true
deduplicated true
seen 3 50 half
promoted waiting
drained 0
left 0`,
	},
	{
		name: "rate-limiter-flexible",
		run:  []string{"node", "limiter.js"},
		want: `
allowed 5
wait true
left 3
blocked true
free 3`,
	},
	{
		name:    "Celery",
		listens: true,
		worker:  []string{python, "-m", "celery", "-A", "shop", "worker", "-c", "2", "-l", "INFO"},
		run:     []string{python, "celery_calls.py"},
		want: `
results 2450
chord 90
chain 8
after retries 2
later True`,
	},
	{
		name:   "RQ",
		worker: []string{python, "-m", "rq.cli", "worker", "--with-scheduler"},
		run:    []string{python, "rq_calls.py"},
		want: `
squares 0 1 4 9 16 25 36 49 64 81
after another 16
after a failure 2
later 25 True
emptied 5 0`,
	},
	{
		name: "django-redis",
		run:  []string{python, "django_cache.py"},
		want: `
pages OrderedDict([('page:1', 'one'), ('page:2', 'two')])
ttl True
gone 2 None
visits 6 3 2
sum 40
too late LockNotOwnedError
session 7`,
	},
	{
		name:    "channels_redis",
		listens: true,
		run:     []string{python, "channels_layer.py"},
		want: `
to one
to all to all
to the rest
to one
to all to all
to the rest
kept [0, 1, 2]`,
	},
	{
		name: "limits",
		run:  []string{python, "limits_calls.py"},
		want: `
FixedWindow [True, True, True, False, False] False 0
FixedWindowElasticExpiry [True, True, True, False, False] False 0
MovingWindow [True, True, True, False, False] False 0
forgotten True`,
	},
	{
		name: "Laravel",
		run:  []string{"php", "laravel.php"},
		want: `
jobs 3
done one (2), three (1), two (2)
price 7 7
added [true,false,"1"]
tagged html null
lock [true,false,false,true,true]
throttled 3
at a time one`,
	},
	{
		name: "Symfony",
		run:  []string{"php", "symfony.php"},
		want: `
cached [true,true,true] [false,false,true]
lock [true,false,true,true]
readers [true,true,false]`,
	},
	{
		name: "PHP sessions",
		run:  []string{"php", "sessions.php"},
		want: "visits 100",
	},
}

func TestWorkloads(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	for _, p := range workloads {
		t.Run(p.name, func(t *testing.T) {
			if p.worker != nil {
				worker(t, program(c, p.worker[0], p.worker[1:]...))
			}
			got := run(t, program(c, p.run[0], p.run[1:]...))
			if want := strings.Split(strings.TrimSpace(p.want), "\n"); !slices.Equal(got, want) {
				t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
		})
	}
}
