package cli

import (
	"strings"

	"github.com/coreos/go-systemd/v22/daemon"
)

// notifyListening reports readiness to systemd. It waits for neither the data nor a leader, because
// the other nodes may not be started until this node is ready.
func (p *process) notifyListening(loading bool) {
	status := "STATUS=Listening on " + p.ports.resp.Addr().String()
	if loading {
		status += ", and loading the data"
	}
	p.notifySystemd(daemon.SdNotifyReady, status)
}

func (p *process) notifyStopping() { p.notifySystemd(daemon.SdNotifyStopping, "STATUS=Stopping") }

// notifySystemd is a no-op unless the process was started by systemd.
func (p *process) notifySystemd(lines ...string) {
	if _, err := daemon.SdNotify(false, strings.Join(lines, "\n")); err != nil {
		p.log.Warn("cannot notify systemd; check NOTIFY_SOCKET", "error", err)
	}
}
