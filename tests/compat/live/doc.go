// Package live is a differential test with multiple clients: some block on lists, sorted sets and
// streams, some subscribe to channels, and others write. It generates random scripts for package
// script, records each from a real Redis, and replays it on a RaftKV node, comparing every reply
// and message and their per-client order. Each script ends with a digest of all keys.
//
// The scripts avoid timeouts and other time-dependent behavior, which the script corpus covers, and
// anything that Redis orders randomly.
package live
