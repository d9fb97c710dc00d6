// Package imports tests raftkv import end to end, with real source servers, their files, and real
// nodes that fail during the import.
package imports
