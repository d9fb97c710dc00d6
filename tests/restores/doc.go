// Package restores tests that backups, restores and the archive report success only for what they have done.
package restores
