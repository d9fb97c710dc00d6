package importer

import (
	"context"
	"errors"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// ErrSentinel rejects a Sentinel as a source.
var ErrSentinel = errors.New("a Sentinel: name its master, which SENTINEL MASTERS shows")

// Probe runs the import's own code on a source for --check. It only reads.
type Probe struct {
	source *source
	pass   pass            // its destination is a state machine in this process
	report strings.Builder // what the pass has left out
}

// NewProbe finds the masters of a source as an import does. The caller must call Close.
func NewProbe(ctx context.Context, a client.Address) (*Probe, error) {
	s, err := discover(ctx, a)
	if err != nil {
		return nil, err
	}
	p := &Probe{source: s}
	p.pass.conv.tell = newTeller(&p.report)
	if p.pass.w, err = connect(ctx, trial(new(int64)), p.pass.conv.tell, "probe"); err != nil {
		return nil, err
	}
	if err := p.pass.w.open(system.SharedImport, false); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// Close releases the probe's state machine.
func (p *Probe) Close() { p.pass.w.hangUp() }

// Masters returns the addresses that an import connects to.
func (p *Probe) Masters() (addresses []client.Address) {
	for _, m := range p.source.masters {
		addresses = append(addresses, m.address)
	}
	return addresses
}

// Refusals returns the reasons for which an import or its cut-over would reject the source.
func (p *Probe) Refusals(ctx context.Context) (reasons []error) {
	for _, err := range []error{p.source.checkCutOver(), p.source.checkCurrent(ctx)} {
		if err != nil {
			reasons = append(reasons, err)
		}
	}
	return reasons
}

// CheckScripts returns the error of a cut-over if a master with this INFO has scripts that a fence
// would not stop.
func (p *Probe) CheckScripts(c *client.Conn, info map[string]string) error {
	return new(Live).withoutScripts([]*fence{fenceFor(c, info)})
}

// CopyFunctions copies a server's functions, and discards them.
func (p *Probe) CopyFunctions(c *client.Conn) error { return cause(p.pass.copyFunctions(c)) }

// CopyKeys copies keys of the database that c has selected, and discards them.
func (p *Probe) CopyKeys(c *client.Conn, db int, keys []resp.Value) error {
	return cause(p.pass.copyKeys(c, db, keys))
}

// cause removes the mark from an error after which an import would retry.
func cause(err error) error {
	if b, is := err.(broken); is {
		return b.error
	}
	return err
}

// Losses describes what the copies have left out or failed to store. It is empty if nothing.
func (p *Probe) Losses() (string, error) {
	if err := p.pass.flush(0); err != nil {
		return "", err
	}
	if first, _, some := strings.Cut(p.report.String(), "\n"); some {
		return p.pass.losses() + ". " + first, nil
	}
	return p.pass.losses(), nil
}

// RDBVersion returns the version of the source's payloads, or 0 if none was copied.
func (p *Probe) RDBVersion() int { return p.pass.version }
