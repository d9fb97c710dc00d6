package diagnosis

import "fmt"

// loadedScriptsNotice is the share of the limit from which the loaded scripts are reported.
const loadedScriptsNotice = 0.5

// checkLoadedScripts adds a finding if the scripts from SCRIPT LOAD approach their size limit. All nodes have the same
// scripts, so it checks only the leader's report.
func (r *Report) checkLoadedScripts() {
	for _, m := range r.reporting() {
		size, limit := m.Node.Memory.LoadedScripts, m.Node.Memory.MaxLoadedScripts
		if m.ID != r.Leader || limit == 0 || float64(size) < loadedScriptsNotice*float64(limit) {
			continue
		}
		f := Finding{
			Code: LoadedScripts, Severity: Notice,
			Cause: fmt.Sprintf("The scripts from SCRIPT LOAD take %s. At %s, loading a new script fails, and a restart does not remove them.", bytes(size), bytes(limit)),
			Next:  "Run SCRIPT FLUSH; clients then load their scripts again. Pass changing values to a script as arguments, not in its text.",
		}
		if float64(size) >= nearlyFull*float64(limit) {
			f.Severity = Warning
		}
		r.add(f)
	}
}
