// Package console tests the web console against real nodes: its endpoints with net/http, and, in the
// integration tier, its pages with headless Chromium.
package console
