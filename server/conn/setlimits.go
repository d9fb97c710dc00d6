package conn

import "github.com/raftkv/raftkv/server/settings"

// SetLimits replaces the function that returns the output limits. Call it before w is shared.
func (w *Writer) SetLimits(limits func() *settings.OutputLimits) { w.limits = limits }
