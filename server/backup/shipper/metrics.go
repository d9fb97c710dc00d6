package shipper

import "github.com/raftkv/raftkv/server/observe/metrics"

var (
	descIndex      = metrics.NewGauge("archive_last_index", "Last archived log index known to this node. The archive metrics require --backup-to.")
	descTime       = metrics.NewGauge("archive_last_timestamp_seconds", "Time of the last archived log entry; absent if there is none. It does not advance in an idle cluster.")
	descLag        = metrics.NewGauge("archive_lag_seconds", "Age of the oldest change that is not known to be archived; 0 if there is none.")
	descPending    = metrics.NewGauge("archive_pending_bytes", "Memory used by log entries that await archiving.")
	descRestorable = metrics.NewGauge("archive_restorable", "1 if the archive's current chain has a verified base and no known damage. In the home group it also requires the archives of all other groups.")
	descVerified   = metrics.NewGauge("archive_verified_timestamp_seconds", "Time by which every file of the archive had been verified; absent until then.")
	descFailing    = metrics.NewGauge("archive_failing", "1 if this node's last attempt to update the archive failed.")
	descFailures   = metrics.NewCounter("archive_failures_total", "Failed attempts of this node to update the archive.")
	descGaps       = metrics.NewCounter("archive_gaps_total", "Times that this node found the archive's chain broken and started a new chain.")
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
