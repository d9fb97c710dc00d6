// Package imports tests raftkv import from outside: real servers as sources, their files, and real
// nodes that die meanwhile.
package imports
