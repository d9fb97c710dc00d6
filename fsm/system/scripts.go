package system

// The settings that limit one call of a script or function.
const (
	ScriptMaxSteps   = "script-max-steps"
	ScriptMaxMemory  = "script-max-memory"
	ScriptMaxWritten = "script-max-written"
	ScriptMaxReply   = "script-max-reply"
)

// The defaults are the fixed limits of the cluster versions before feature.ScriptLimits, so they
// must not change.
const (
	defaultScriptSteps   = 200_000_000
	defaultScriptMemory  = 256 << 20
	defaultScriptWritten = 1 << 30
	defaultScriptReply   = 512 << 20
)

// ScriptLimits holds the script-max-* settings. All but Steps are in bytes.
type ScriptLimits struct{ Steps, Memory, Written, Reply int64 }

// ScriptLimits returns the limits in force. It is cheap enough to call for each script.
func (s *State) ScriptLimits() ScriptLimits {
	l := ScriptLimits{defaultScriptSteps, defaultScriptMemory, defaultScriptWritten, defaultScriptReply}
	for _, v := range s.Overrides() {
		switch v.Name {
		case ScriptMaxSteps:
			l.Steps = v.N
		case ScriptMaxMemory:
			l.Memory = v.N
		case ScriptMaxWritten:
			l.Written = v.N
		case ScriptMaxReply:
			l.Reply = v.N
		}
	}
	return l
}

// ScriptSteps returns how many steps one script may take. A step is about 10 ns.
func (s *State) ScriptSteps() int64 { return s.ScriptLimits().Steps }

// TransactionMaxSteps names the setting that limits the work of one transaction.
const TransactionMaxSteps = "transaction-max-steps"

const defaultTransactionSteps = 1_000_000_000

// ExceedsTransactionSteps reports whether a transaction has taken too many steps. Until TransactionMaxSteps is
// set, a higher ScriptMaxSteps applies, because that is the limit in older cluster versions.
func (s *State) ExceedsTransactionSteps(steps int64) bool {
	if limit, set := s.Override(TransactionMaxSteps); set {
		return steps > limit
	}
	return steps > defaultTransactionSteps && steps > s.ScriptSteps()
}
