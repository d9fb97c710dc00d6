package importer

import (
	"context"
	"errors"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// ErrSentinel is returned if the source is a Sentinel.
var ErrSentinel = errors.New("a Sentinel: specify its master instead (see SENTINEL MASTERS)")

// Probe runs the real import code against a source for --check. It never writes to the source.
type Probe struct {
	source *source
	pass   scanPass        // writes to an in-process state machine
	report strings.Builder // the pass's messages about skipped items
}

// NewProbe discovers the masters of a source. The caller must call Close.
func NewProbe(ctx context.Context, a client.Address) (*Probe, error) {
	s, err := discover(ctx, a)
	if err != nil {
		return nil, err
	}
	p := &Probe{source: s}
	p.pass.conv.out = newReporter(&p.report)
	if p.pass.w, err = newFanout(ctx, dryRunDestination(new(int64)), p.pass.conv.out, "probe"); err != nil {
		return nil, err
	}
	if err := p.pass.w.open(system.SharedImport, false); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// Close releases the probe's state machine.
func (p *Probe) Close() { p.pass.w.disconnect() }

// Masters returns the addresses that an import would connect to.
func (p *Probe) Masters() (addresses []client.Address) {
	for _, m := range p.source.masters {
		addresses = append(addresses, m.address)
	}
	return addresses
}

// Refusals returns the reasons why an import or its cut-over would reject the source.
func (p *Probe) Refusals(ctx context.Context) (reasons []error) {
	for _, err := range []error{p.source.checkCutOver(), p.source.checkNotFenced(ctx)} {
		if err != nil {
			reasons = append(reasons, err)
		}
	}
	return reasons
}

// CheckScripts returns the error that a cut-over would report if the master described by info has
// scripts that can bypass a fence.
func (p *Probe) CheckScripts(c *client.Conn, info map[string]string) error {
	return new(Live).checkScripts([]*fence{fenceFor(c, info)})
}

// CopyFunctions performs a dry run of copying a server's functions.
func (p *Probe) CopyFunctions(c *client.Conn) error { return unwrapRetryable(p.pass.copyFunctions(c)) }

// CopyKeys test-copies keys from the database that c has selected.
func (p *Probe) CopyKeys(c *client.Conn, db int, keys []resp.Value) error {
	return unwrapRetryable(p.pass.copyKeys(c, db, keys))
}

// unwrapRetryable strips the retryableError wrapper from err, if any.
func unwrapRetryable(err error) error {
	if b, is := err.(retryableError); is {
		return b.error
	}
	return err
}

// Losses describes what the test copies skipped or failed to store. It returns "" if nothing was
// lost.
func (p *Probe) Losses() (string, error) {
	if err := p.pass.flush(0); err != nil {
		return "", err
	}
	if first, _, some := strings.Cut(p.report.String(), "\n"); some {
		return p.pass.losses() + ". " + first, nil
	}
	return p.pass.losses(), nil
}

// RDBVersion returns the RDB version of the source's payloads, or 0 if none was copied.
func (p *Probe) RDBVersion() int { return p.pass.version }
