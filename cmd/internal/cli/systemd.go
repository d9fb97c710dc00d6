package cli

import (
	"strings"

	"github.com/coreos/go-systemd/v22/daemon"
)

// notifyListening reports readiness to systemd, or to the process that daemonized. It does not wait
// for the data to load or for a leader, because starting the other nodes may depend on this node
// being ready.
func (p *process) notifyListening(loading bool) {
	status := "STATUS=Listening on " + p.ports.resp.Addr().String()
	if loading {
		status += ", and loading the data"
	}
	p.notifySystemd(daemon.SdNotifyReady, status)
	p.parent.Report(nil)
}

func (p *process) notifyStopping() { p.notifySystemd(daemon.SdNotifyStopping, "STATUS=Stopping") }

// notifySystemd sends status lines to systemd. It is a no-op unless systemd started the process.
func (p *process) notifySystemd(lines ...string) {
	if _, err := daemon.SdNotify(false, strings.Join(lines, "\n")); err != nil {
		p.log.Warn("cannot notify systemd; check NOTIFY_SOCKET", "error", err)
	}
}
