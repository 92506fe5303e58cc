package fetch

import (
	"context"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// networkError is a transport failure.
type networkError struct{ err error }

func (e *networkError) Error() string { return e.err.Error() }
func (e *networkError) Unwrap() error { return e.err }

// Object returns a TypeError, as the Fetch standard specifies. As in Node.js, its cause has the code by which libraries
// decide whether to retry.
func (e *networkError) Object(vm *js.VM) *goja.Object {
	obj := vm.Runtime().NewTypeError("%s", e.Error())
	if code := errorCode(e.err); code != "" {
		root := e.err
		for errors.Unwrap(root) != nil {
			root = errors.Unwrap(root)
		}

		cause := vm.Error(root)
		_ = cause.Set("code", code) // neither can fail on a new object
		_ = obj.DefineDataProperty("cause", cause, goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE)
	}
	return obj
}

// errorCode returns the name that Node.js has for a network failure, or "".
func errorCode(err error) string {
	var (
		dnsErr       *net.DNSError
		netErr       net.Error
		authorityErr x509.UnknownAuthorityError
		hostnameErr  x509.HostnameError
		invalidErr   x509.CertificateInvalidError
	)

	// Services are dialed by Caddy, whose DialError has no Unwrap method and keeps only the text of its cause. So the
	// errors that dialing can cause are also recognized by their text.
	endsWith := func(text string) bool { return strings.HasSuffix(err.Error(), ": "+text) }
	isDialCause := func(cause error) bool { return errors.Is(err, cause) || endsWith(cause.Error()) }

	switch {
	case errors.As(err, &dnsErr) && dnsErr.IsNotFound, endsWith("no such host"):
		return "ENOTFOUND"
	case dnsErr != nil:
		return "EAI_AGAIN"
	case isDialCause(syscall.ECONNREFUSED):
		return "ECONNREFUSED"
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "ECONNRESET"
	case errors.Is(err, syscall.EPIPE):
		return "EPIPE"
	case isDialCause(syscall.EHOSTUNREACH):
		return "EHOSTUNREACH"
	case isDialCause(syscall.ENETUNREACH):
		return "ENETUNREACH"
	case isDialCause(context.DeadlineExceeded),
		isDialCause(os.ErrDeadlineExceeded),
		errors.As(err, &netErr) && netErr.Timeout():
		return "ETIMEDOUT"
	case errors.As(err, &authorityErr):
		return "UNABLE_TO_VERIFY_LEAF_SIGNATURE"
	case errors.As(err, &hostnameErr):
		return "ERR_TLS_CERT_ALTNAME_INVALID"
	case errors.As(err, &invalidErr) && invalidErr.Reason == x509.Expired:
		return "CERT_HAS_EXPIRED"
	}
	return ""
}

var _ js.ObjectError = (*networkError)(nil)
