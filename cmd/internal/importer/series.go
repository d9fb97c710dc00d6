package importer

import (
	"context"
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/types/timeseries"
	"github.com/raftkv/raftkv/fsm/types/timeseries/config"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/settings"
)

func isSeries(r *rdb.Record) bool { return r.Kind == rdb.Module && r.Module == timeseries.TypeName }

// checkRules reports the compaction rules of a series that cannot work in a cluster of several groups.
func (c *converter) checkRules(r *rdb.Record) {
	for _, dest := range timeseries.Destinations(r.Value) {
		if resp.Slot(dest) != resp.Slot(r.Key) {
			c.skip(r.DB, fmt.Sprintf("the compaction rule from %.200q to %.200q: with several groups, its keys must share a hash tag", r.Key, dest))
		}
	}
}

// checkDroppedRules reports the compaction rules of the series in p.series, which DUMP has omitted.
func (p *scanPass) checkDroppedRules(c *client.Conn, db int) error {
	for _, key := range p.series {
		c.Send([]byte(timeseries.InfoCommand), key)
	}
	_ = c.Flush() // Receive reports any error
	for _, key := range p.series {
		switch info, err := c.Receive(); {
		case client.Code(err) == "NOPERM":
			p.conv.skip(db, fmt.Sprintf("any compaction rules of %.200q, because this user may not run %s", key, timeseries.InfoCommand))
		case err != nil && client.Code(err) == "":
			return sourceError(c, err)
		default: // after any other error, the series is gone
			if rules, _ := info.Lookup("rules"); len(rules.Elems) > 0 {
				p.conv.skip(db, fmt.Sprintf("the compaction rules of %.200q, which DUMP omits: import an RDB file, or create them again", key))
			}
		}
	}
	return nil
}

// adoptSeriesSettings gives the cluster the source's ts-* settings. The stream has commands as clients sent them, so the
// series and rules that they create depend on these settings. After a failure, the comparison reports what differs.
func (l *Live) adoptSeriesSettings(ctx context.Context, s *source) {
	want, err := seriesSettingsAt(ctx, s.masters[0].address)
	if err == nil && want != nil {
		err = (&target{Group: Group{Cluster: l.To}}).with(ctx, func(c *client.Conn) error { return l.setSeriesSettings(c, want) })
	}
	if err != nil && ctx.Err() == nil {
		l.out.printf("Warning: cannot copy the source's ts-* settings (%v). Set them with CONFIG SET, or new time series may differ.", err)
	}
}

func (l *Live) setSeriesSettings(c *client.Conn, want map[string]string) error {
	have, err := readSeriesSettings(c)
	for _, name := range config.Names {
		if value, known := have[name]; known && value != want[name] && err == nil {
			if _, err = c.Do("CONFIG", "SET", name, want[name]); err == nil {
				l.out.printf("Set %s to %q, as in the source.", name, want[name])
			}
		}
	}
	return err
}

// seriesSettingsAt returns a server's canonical values, or nil if it does not list the time series module.
func seriesSettingsAt(ctx context.Context, a client.Address) (map[string]string, error) {
	c, err := client.Dial(ctx, a)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	values, err := readSeriesSettings(c)
	if len(values) == 0 {
		modules, _ := c.Do("MODULE", "LIST")
		i := slices.IndexFunc(modules.Elems, func(m resp.Value) bool { return stringField(m, "name") == spec.SeriesModule })
		if i < 0 {
			return nil, nil
		}
		values = SeriesArguments(modules.Elems[i])
	}
	for i := 0; i < len(config.Names) && err == nil; i++ {
		d := settings.Find(config.Names[i])
		if value, has := values[d.Name]; !has {
			values[d.Name] = d.Default
		} else if values[d.Name], err = d.Parse(value); err != nil {
			err = fmt.Errorf("%s: %w", d.Name, err)
		}
	}
	return values, err
}

func readSeriesSettings(c *client.Conn) (map[string]string, error) {
	reply, err := c.Do("CONFIG", "GET", "ts-*")
	values := map[string]string{}
	for i := 0; i+1 < len(reply.Elems); i += 2 {
		values[reply.Elems[i].Text()] = reply.Elems[i+1].Text()
	}
	return values, err
}

// SeriesArguments returns the ts-* settings in the time series module's entry of MODULE LIST. Before Redis 8, CONFIG
// does not know them.
func SeriesArguments(module resp.Value) map[string]string {
	args, _ := module.Lookup("args")
	var words []string
	for _, arg := range args.Elems {
		words = append(words, arg.Text())
	}
	list, _ := config.FromArguments(words) // the other arguments do not affect the data
	values := map[string]string{}
	for _, v := range list {
		values[v.Name] = v.Text
	}
	return values
}
