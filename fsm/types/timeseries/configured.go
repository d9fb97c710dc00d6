package timeseries

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/types/timeseries/aggregate"
	"github.com/raftkv/raftkv/fsm/types/timeseries/config"
	"github.com/raftkv/raftkv/resp"
)

// configuration holds the cluster's ts-* settings. It is immutable.
type configuration struct {
	settings          // of a new series
	presets  []preset // for a series that a sample creates
	oneSlot  bool     // the cluster refuses commands across slots
}

// preset is a rule of ts-compaction-policy.
type preset struct {
	rule     rule // its dest is the suffix of the destination's name
	settings settings
	labels   keyspace.Labels // that the destination has after those of the source
}

func configure(s keyspace.Settings) any {
	c := &configuration{oneSlot: system.ConfinesToSlot(s.Setting(system.CrossSlot)), settings: settings{
		retention: s.Setting(config.Retention), chunkSize: int32(s.Setting(config.ChunkSize) &^ 7),
		ignoreTime: s.Setting(config.IgnoreTime), ignoreValue: math.Float64frombits(uint64(s.Setting(config.IgnoreValue))),
		policy: policyBlock + policy(s.Setting(config.DuplicatePolicy)),
	}}
	rules, _ := config.ParsePolicy(s.SettingText(config.Compaction)) // CONFIG SET has checked it
	for _, r := range rules {
		kind, duration := strings.ToUpper(r.Kind.String()), strconv.FormatInt(r.Duration, 10)
		suffix := "_" + kind + "_" + duration
		if r.Align != 0 {
			suffix += "_" + strconv.FormatInt(r.Align, 10)
		}
		c.presets = append(c.presets, preset{
			rule{dest: []byte(suffix), duration: r.Duration, align: r.Align, start: notStarted, open: aggregate.New(r.Kind, false)},
			settings{retention: r.Retention, chunkSize: c.chunkSize, uncompressed: s.Setting(config.Encoding) != 0},
			keyspace.NewLabels([][]byte{[]byte("aggregation"), []byte(kind), []byte("time_bucket"), []byte(duration)}),
		})
	}
	return c
}

func configured(v *keyspace.View) *configuration { return v.Config(TypeID).(*configuration) }

// isDefault reports whether the settings have the values that a Redis replica is assumed to have.
func (c *configuration) isDefault() bool { return c.settings == defaults && len(c.presets) == 0 }

// policyOf returns the policy that applies to s.
func policyOf(v *keyspace.View, s *Series) policy {
	if s.policy == policyNone {
		return configured(v).policy
	}
	return s.policy
}

// inheritsPolicy reports whether a Redis replica would apply another policy to s.
func inheritsPolicy(v *keyspace.View, s *Series) bool {
	return s.policy == policyNone && configured(v).policy != defaults.policy
}

// The limits on a source of presets leave room for the labels and the suffix of a destination.
const (
	presetLabels = 2
	presetBytes  = 64
)

// presetGrowth bounds the memory that the presets add to a new series, given the arguments that create it.
func presetGrowth(v *keyspace.View, args command.Args) int64 {
	presets := int64(len(configured(v).presets))
	if presets == 0 {
		return 0
	}
	each := creationGrowth(v, args) + 2*linksOverhead + ruleOverhead + presetLabels*keyspace.LabelCost + 3*presetBytes + 2*int64(len(args[1]))
	for _, arg := range args {
		each += int64(len(arg))
	}
	return presets * each
}

// create stores a series with the options of a call, and the rules and destinations of ts-compaction-policy. The caller
// must then add a sample.
func create(t *keyspace.Txn, args command.Args) (*Series, error) {
	s, err := parseSeries(t, args)
	if err != nil {
		return nil, err
	}
	c, key := configured(&t.View), args[1]
	switch {
	case len(c.presets) == 0:
	case len(key)+presetBytes > maxLinkedName:
		return nil, errLinkedName
	case s.labels.Len()+presetLabels > maxLabels || len(s.labels)+presetBytes > maxLabelBytes:
		return nil, errManyLabels
	case !t.Memory.Reserve(int(presetGrowth(&t.View, args))):
		return nil, resp.ErrWorkingMemory
	default:
		s.setRules(c.createDestinations(t, key, s.labels))
	}
	t.Set(key, s, 0)
	emitConfigured(t)
	return editLinked(t, key), nil
}

// createDestinations returns the rules. As in Redis, it skips a destination that exists, or is out of reach in another slot.
func (c *configuration) createDestinations(t *keyspace.Txn, key []byte, labels keyspace.Labels) (rules []rule) {
	for _, p := range c.presets {
		r := p.rule
		r.dest = slices.Concat(key, r.dest)
		t.Spend(command.RankSteps + 2*command.HashSteps(r.dest) + command.CopySteps(len(labels)))
		if (c.oneSlot || t.Sharded()) && resp.Slot(key) != resp.Slot(r.dest) || t.Exists(r.dest) {
			continue
		}
		dest := &Series{settings: p.settings, labels: concatLabels(labels, p.labels), ws: t.Workspace()}
		dest.setSource(key)
		t.Set(r.dest, dest, 0)
		rules = append(rules, r)
	}
	return rules
}

func concatLabels(lists ...keyspace.Labels) keyspace.Labels {
	var words [][]byte
	for _, labels := range lists {
		for name, value := range labels.All {
			words = append(words, name, value)
		}
	}
	return keyspace.NewLabels(words)
}

// emitConfigured emits the empty series that a call has created, unless a replica would create the same ones.
func emitConfigured(t *keyspace.Txn) {
	if e := t.Effects(); e != nil && !e.Hidden() && !configured(&t.View).isDefault() {
		command.EmitValues(t, nil)
	}
}
