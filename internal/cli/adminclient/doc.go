// Package adminclient is a client for the admin API of DGate.
//
// A [Client] holds an address and credentials, and remembers only whether the server needs the header Origin. Several
// goroutines can use it. It passes JSON through unchanged and does not validate resources. The server does that, and
// reports all problems at once.
//
// address.go parses --admin. client.go sends requests with credentials and follows redirects, and errors.go decodes
// error responses. resources.go reads and writes single resources. apply.go plans and applies several changes, starts
// rehearsals and canaries, and reverts. findings.go has --strict and the server's warnings, stream.go the downloads and
// uploads of any size, and forward.go the proxy of the command console. origin.go satisfies Caddy's enforce_origin.
// Package original reads from an original DGate.
package adminclient
