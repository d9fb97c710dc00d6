// Package compat is a differential test of the data commands against a real Redis. It generates
// random command sequences from the declarations (package gen), runs each on an in-memory Machine
// and on a redis-server, and compares every reply byte for byte, in RESP2 and RESP3.
//
// A sequence starts with empty databases and ends by checking every key's value, encoding, expiry
// and DUMP payload. Half of the sequences lower the limits of the compact encodings so that a few
// elements exceed them. A third contain transactions with watched keys. In a quarter, the Machine
// is restored from its snapshot along the way. Payloads dumped by either side are restored on both.
// The first difference for each command is minimized and printed as a script for the corpus.
//
// rules.go lists the permitted differences with their reasons, and divergence.go lists the cases in
// which the two references disagree. Commands and options that Redis lacks are detected and
// skipped. Blocking commands run inside a transaction, where they do not block.
//
// Connections and the cluster are covered by packages live and scripts. The Machine has no
// sessions, so session.go implements just enough for transactions. No key expires during a
// sequence, because the two clocks would disagree; the script corpus and the Machine's own tests
// cover expiry.
package compat
