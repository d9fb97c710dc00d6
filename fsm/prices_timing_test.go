//go:build timing

package fsm

import (
	"flag"
	"math"
	"regexp"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/budget"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

var onlyCases = flag.String("cases", "", "measure only the lines of testdata/prices.txt that match this regular expression")

const (
	stepTime = 10 * time.Nanosecond
	// maxPriceError is the factor by which a price may differ from the measured cost.
	maxPriceError = 10
)

// maySkipWork matches the cases that can cost far less than their price: LCS reads neither string if one is empty, and
// memory that comes fresh from the kernel is not cleared.
var maySkipWork = regexp.MustCompile(`^LCS .*missing|SETRANGE k 1000000`)

// TestPricesMatchCosts compares the price of each case with its CPU time: in a script, and for writes
// also as the budget of an entry sees them. With -v it prints cost divided by price.
func TestPricesMatchCosts(t *testing.T) {
	only := regexp.MustCompile(*onlyCases)
	for _, data := range []priceData{
		{name: "tiny", members: 3},
		{name: "small", members: 128},
		{name: "medium", members: 500},
		{name: "packed", members: 2000, packed: true},
		{name: "large", members: 50_000},
		{name: "wide", members: 20, width: 50_000},
	} {
		t.Run(data.name, func(t *testing.T) {
			p := newPriceRig(t, data, feature.Newest)
			for _, line := range priceCases(t) {
				if !only.MatchString(line) {
					continue
				}
				p.reset()
				p.set(system.ScriptMaxWritten, 64<<30) // for loops of COPY
				c := p.parse(line)
				inScript, inEntry := p.costPerPrice(line, func(rounds int) func() int {
					eval := c.eval(rounds)
					return func() int { return p.scriptSteps(line, eval) }
				}), 0.0
				if cmds := commandsOf(c.calls); allOf(cmds, spec.Write) {
					inEntry = p.costPerPrice(line, func(rounds int) func() int {
						return func() int { return p.entryPrice(cmds, rounds) }
					})
				}
				report := t.Logf
				if inScript > maxPriceError || inScript < 1.0/maxPriceError && !maySkipWork.MatchString(line) || inEntry > maxPriceError {
					report = t.Errorf
				}
				report("%s: script %.2f, entry %.2f: %s", data.name, inScript, inEntry, line)
			}
		})
	}
}

// entryPrice runs the commands, and adds what is proportional to their arguments and to their growth.
func (p *priceRig) entryPrice(cmds []entry.Command, rounds int) (price int) {
	for _, cmd := range cmds {
		price += 100
		for _, arg := range cmd.Args {
			price += 10 + len(arg)/16
		}
	}
	price *= rounds
	w := resp.NewWriter(2, nil)
	for range rounds {
		steps, grown := p.entrySteps(cmds, w)
		price += steps + grown/budget.BytesPerStep
	}
	return price
}

// costPerPrice returns a run's CPU time divided by its price. It adds rounds until the time is
// measurable, and takes the best of a few runs to filter out noise.
func (p *priceRig) costPerPrice(line string, prepare func(rounds int) (run func() (steps int))) float64 {
	const minTime, maxSteps, maxTries = time.Millisecond, 10_000_000, 4
	best := math.Inf(1)
	for rounds, tries := 1, 0; tries < maxTries && best > maxPriceError/3 || tries < 2*maxTries && best > maxPriceError; {
		if tries >= maxTries { // a burst of noise can outlast the first runs
			time.Sleep(250 * time.Millisecond)
		}
		if line != "FLUSHALL" { // filling takes long, and its cost does not depend on the keys
			p.reset()
		}
		if tries > 0 { // the first change of a page after reset copies it
			prepare(1)()
		}
		run, steps := prepare(rounds), 0
		took := cputime.Of(func() { steps = run() })
		if took < minTime && steps < maxSteps {
			rounds *= 4
			continue
		}
		best, tries = min(best, float64(took)/float64(time.Duration(steps)*stepTime)), tries+1
		if took < 10*minTime {
			rounds *= 2
		}
	}
	return best
}
