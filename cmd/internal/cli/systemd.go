package cli

import (
	"strings"

	"github.com/coreos/go-systemd/v22/daemon"
)

// tellListening tells systemd that the node is ready. It does not wait for its data or for a
// leader: the other nodes may be started only after this one.
func (p *process) tellListening(loading bool) {
	status := "STATUS=Listening on " + p.ports.resp.Addr().String()
	if loading {
		status += ", and loading the data"
	}
	p.tellSystemd(daemon.SdNotifyReady, status)
}

// tellStopping tells systemd that the node ends in order.
func (p *process) tellStopping() { p.tellSystemd(daemon.SdNotifyStopping, "STATUS=Stopping") }

// tellSystemd does nothing unless systemd has started the process.
func (p *process) tellSystemd(lines ...string) {
	if _, err := daemon.SdNotify(false, strings.Join(lines, "\n")); err != nil {
		p.log.Warn("systemd cannot be told how the node is: check NOTIFY_SOCKET", "error", err)
	}
}
