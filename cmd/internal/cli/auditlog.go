package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/uring"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/service"
	"github.com/raftkv/raftkv/server/observe/auditlog"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/metrics"
)

// auditPositionFile is the file in the data directory that records how far the audit log is written.
const auditPositionFile = "audit.json"

// auditCloseTimeout is how long an exiting process waits for its audit log.
const auditCloseTimeout = 2 * time.Second

var (
	descAuditRecords = metrics.NewCounter("audit_log_records_total", "Records written to the audit log.")
	descAuditDropped = metrics.NewCounter("audit_log_dropped_total", "Records dropped at a rate limit or because the audit log fell behind.", "class")
	descAuditFailing = metrics.NewGauge("audit_log_failing", "1 if writes to the audit log fail or are blocked.")
)

// openAuditLog starts the audit log, if one is configured. The node must be open, because the file may be in
// its data directory, and must not have started.
func (p *process) openAuditLog() error {
	var out auditlog.Output
	switch p.cfg.AuditLog {
	case "":
		return nil
	case config.AuditToStdout:
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // otherwise the process exits when the reader does
		out = &service.LogStream{Writer: p.stdout}
	default:
		file, err := service.OpenLog(p.cfg.AuditLog)
		if err != nil {
			return fmt.Errorf("--audit-log: %w", err)
		}
		out = file
	}
	p.auditLog = auditlog.Open(auditlog.Options{
		Node: p.cfg.NodeID, Output: isolatedOutput{out}, PositionFile: filepath.Join(absPath(p.cfg.DataDir), auditPositionFile),
		Applied: func() uint64 { return p.machine.Applied().Index }, Logger: p.log,
	})
	p.machine.OnActions(p.auditLog.Applied)
	p.node.SetAuditLog(p.auditLog)
	p.metrics.Register(p.collectAuditMetrics)
	p.auditLog.Event("start", map[string]string{"version": p.version})
	return nil
}

func (p *process) closeAuditLog() {
	if p.auditLog != nil {
		ctx, cancel := context.WithTimeout(context.Background(), auditCloseTimeout)
		defer cancel()
		p.auditLog.Event("stop", nil)
		p.auditLog.Close(ctx)
	}
}

// isolatedOutput keeps an Output that blocks from delaying the Raft log; see uring.Isolate.
type isolatedOutput struct{ auditlog.Output }

func (o isolatedOutput) Append(lines []byte) (err error) {
	uring.Isolate(func() { err = o.Output.Append(lines) })
	return err
}

func (p *process) collectAuditMetrics(out metrics.Scrape) {
	s := p.auditLog.Status()
	out.Int(descAuditRecords, s.Records)
	out.Bool(descAuditFailing, s.Problem != "")
	for class, n := range s.Dropped {
		out.Int(descAuditDropped, n, class)
	}
}

// describeAuditLog adds the audit log's health to the node's report.
func (p *process) describeAuditLog(n *diagnosis.Node) {
	if p.auditLog == nil {
		return
	}
	s := p.auditLog.Status()
	n.AuditLog = &diagnosis.AuditLog{Problem: s.Problem, DroppedChanges: s.Dropped["changes"], LastDrop: s.LastDrop}
	for _, count := range s.Dropped {
		n.AuditLog.Dropped += count
	}
}
