package fetch

import (
	"context"
	"crypto/x509"
	"errors"
	"io"
	"net"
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
		lookup    *net.DNSError
		network   net.Error
		authority x509.UnknownAuthorityError
		name      x509.HostnameError
		invalid   x509.CertificateInvalidError
	)
	switch {
	case errors.As(err, &lookup) && lookup.IsNotFound:
		return "ENOTFOUND"
	case lookup != nil:
		return "EAI_AGAIN"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "ECONNREFUSED"
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "ECONNRESET"
	case errors.Is(err, syscall.EPIPE):
		return "EPIPE"
	case errors.Is(err, syscall.EHOSTUNREACH):
		return "EHOSTUNREACH"
	case errors.Is(err, syscall.ENETUNREACH):
		return "ENETUNREACH"
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &network) && network.Timeout():
		return "ETIMEDOUT"
	case errors.As(err, &authority):
		return "UNABLE_TO_VERIFY_LEAF_SIGNATURE"
	case errors.As(err, &name):
		return "ERR_TLS_CERT_ALTNAME_INVALID"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return "CERT_HAS_EXPIRED"
	}
	return ""
}
