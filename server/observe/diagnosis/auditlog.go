package diagnosis

import (
	"fmt"
	"time"
)

// dropNotice is how long dropped audit records are reported.
const dropNotice = 10 * time.Minute

// AuditLog describes a node's audit log. The counts start with the process.
type AuditLog struct {
	Problem        string    `json:"problem,omitempty"` // why nothing is being written
	Dropped        int64     `json:"dropped"`
	DroppedChanges int64     `json:"dropped_changes"` // included in Dropped
	LastDrop       time.Time `json:"last_drop,omitzero"`
}

func (a *AuditLog) check(now time.Time, add func(code Code, severity Severity, cause, next string)) {
	switch {
	case a == nil:
	case a.Problem != "":
		add(AuditLogLoss, Warning, fmt.Sprintf(" cannot write its audit log, and has dropped %d records: %s", a.Dropped, a.Problem),
			"Free space for the file, or repair its disk or reader. Do not restart the node first: it holds the unwritten records.")
	case a.Dropped > 0 && now.Sub(a.LastDrop) < dropNotice:
		severity := Notice
		if a.DroppedChanges > 0 {
			severity = Warning
		}
		add(AuditLogLoss, severity, fmt.Sprintf(" has dropped %d audit records, of which %d were changes", a.Dropped, a.DroppedChanges),
			"Look for a flood of logins or denials in the log. Other members have the replicated changes.")
	}
}
