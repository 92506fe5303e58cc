package httpmsg

// ArrivalReporter is a response body that knows whether reading it would block. The bodies of package http1 implement
// it, and so do the proxy's wrappers around them. Any other body is assumed to block.
type ArrivalReporter interface {
	// Arrived reports whether the rest of the body can be read without waiting.
	Arrived() bool
}
