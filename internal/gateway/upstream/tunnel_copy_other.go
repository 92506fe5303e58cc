//go:build !unix

package upstream

import "io"

// copyUntilEOF copies until from ends.
func copyUntilEOF(to io.Writer, from io.Reader) error { return copyWithSmallBuffer(to, from) }
