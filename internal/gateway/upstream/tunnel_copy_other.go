//go:build !unix

package upstream

import "io"

// pass copies until from ends.
func pass(to io.Writer, from io.Reader) error { return passAny(to, from) }
