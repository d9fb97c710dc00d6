package shipper

import "github.com/raftkv/raftkv/server/observe/metrics"

var (
	descIndex      = metrics.NewGauge("archive_last_index", "Last archived log index known to this node. The archive metrics require --backup-to.")
	descTime       = metrics.NewGauge("archive_last_timestamp_seconds", "Time of the last archived log entry; absent if there is none. It does not advance in an idle cluster.")
	descLag        = metrics.NewGauge("archive_lag_seconds", "Age of the oldest change that is not known to be archived; 0 if there is none.")
	descPending    = metrics.NewGauge("archive_pending_bytes", "Size of the log entries that await archiving.")
	descRestorable = metrics.NewGauge("archive_restorable", "1 if the archive can restore the latest changes: its full copy of the data is verified, and no damage is known. In the home group, the archives of all other groups must be restorable too.")
	descVerified   = metrics.NewGauge("archive_verified_timestamp_seconds", "When the last complete check of the archive's files ended; absent before the first one.")
	descFailing    = metrics.NewGauge("archive_failing", "1 if this node's last attempt to update the archive failed.")
	descFailures   = metrics.NewCounter("archive_failures_total", "Failed attempts of this node to update the archive.")
	descGaps       = metrics.NewCounter("archive_gaps_total", "Times that this node found changes missing from the archive, and started over from a new copy of the data.")
)

// Collect reports the archive's metrics.
func (a *Archiver) Collect(out metrics.Scrape) {
	st := a.Status()
	out.Float(descIndex, float64(st.Index))
	if !st.Time.IsZero() {
		out.Int(descTime, st.Time.Unix())
	}
	if ms := st.History.Verified; ms != 0 {
		out.Int(descVerified, ms/1000)
	}
	out.Float(descLag, st.Lag.Seconds())
	out.Int(descPending, st.Pending)
	out.Bool(descRestorable, st.Restorable)
	out.Bool(descFailing, st.Error != "")
	out.Int(descFailures, st.Failures)
	out.Int(descGaps, st.Gaps)
}
