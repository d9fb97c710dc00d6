// Package names tests nodes that discover each other through DNS while their IP addresses change.
// The tests run in a private network with their own DNS server.
package names
