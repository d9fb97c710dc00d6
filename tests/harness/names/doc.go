// Package names tests nodes that know each other by DNS, and whose IP addresses change. Its tests
// run in a network of their own, with a DNS server of their own.
package names
