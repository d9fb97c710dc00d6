package metrics

import (
	"cmp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/raftkv/raftkv/cluster/api"
)

// Kind is a Prometheus metric type.
type Kind string

// The metric types.
const (
	Gauge     Kind = "gauge"
	Counter   Kind = "counter"
	Histogram Kind = "histogram"
)

// Desc declares a metric. The manual's list is generated from the declarations.
type Desc struct {
	Name   string // with the raftkv_ prefix
	Kind   Kind
	Help   string
	Labels []string

	desc *prometheus.Desc
}

// declared is written only during package initialization.
var declared []*Desc

// NewGauge declares the gauge raftkv_NAME. Like NewCounter and NewHistogram, it must be called only
// to initialize a package-level variable. Label values must come from a bounded set, never from
// clients.
func NewGauge(name, help string, labels ...string) *Desc { return declare(Gauge, name, help, labels) }

// NewCounter declares a counter, whose name must end in _total.
func NewCounter(name, help string, labels ...string) *Desc {
	return declare(Counter, name, help, labels)
}

// NewHistogram declares a histogram.
func NewHistogram(name, help string, labels ...string) *Desc {
	return declare(Histogram, name, help, labels)
}

func declare(kind Kind, name, help string, labels []string) *Desc {
	d := &Desc{Name: "raftkv_" + name, Kind: kind, Help: help, Labels: labels}
	d.desc = prometheus.NewDesc(d.Name, help, labels, nil)
	declared = append(declared, d)
	return d
}

// Declared returns the metrics of all linked packages, sorted by name.
func Declared() []*Desc {
	return slices.SortedFunc(slices.Values(declared), func(a, b *Desc) int { return cmp.Compare(a.Name, b.Name) })
}

// A Scrape receives a collector's values. Its methods take one value for each declared label.
type Scrape struct{ out chan<- prometheus.Metric }

// Float reports the value of a gauge or counter.
func (s Scrape) Float(d *Desc, v float64, labels ...string) {
	kind := prometheus.GaugeValue
	if d.Kind == Counter {
		kind = prometheus.CounterValue
	}
	m, err := prometheus.NewConstMetric(d.desc, kind, v, labels...)
	s.send(d, m, err)
}

// Int is like Float for an integer.
func (s Scrape) Int(d *Desc, v int64, labels ...string) { s.Float(d, float64(v), labels...) }

// Bool reports 1 for true and 0 for false.
func (s Scrape) Bool(d *Desc, v bool, labels ...string) {
	if v {
		s.Float(d, 1, labels...)
	} else {
		s.Float(d, 0, labels...)
	}
}

// Durations reports a histogram, in seconds.
func (s Scrape) Durations(d *Desc, h *api.Histogram, labels ...string) {
	buckets, seen := make(map[float64]uint64, len(h.Buckets)), uint64(0)
	for i, n := range h.Buckets {
		seen += uint64(n)
		buckets[api.HistogramBounds[i].Seconds()] = seen
	}
	m, err := prometheus.NewConstHistogram(d.desc, uint64(h.Count), h.Sum.Seconds(), buckets, labels...)
	s.send(d, m, err)
}

// send passes on m or, if it could not be built, an error that fails the scrape but not the node.
func (s Scrape) send(d *Desc, m prometheus.Metric, err error) {
	if err != nil {
		m = prometheus.NewInvalidMetric(d.desc, err)
	}
	s.out <- m
}

// collector adapts a function to prometheus.Collector.
type collector func(Scrape)

// Describe implements prometheus.Collector. Describing nothing makes this an unchecked collector,
// which avoids a second list of metrics; the registry validates them on collection.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) { c(Scrape{out}) }
