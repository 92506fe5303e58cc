// Package adminclient is a client for the admin API of DGate.
//
// A [Client] holds an address and credentials and no other state, so several goroutines can use it, and calls do not
// affect each other. It passes JSON through unchanged and does not validate resources. The server does that, and
// reports all problems at once.
package adminclient
