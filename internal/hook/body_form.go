package hook

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/host/blob"
)

// parseForm returns data as a FormData, and notes in reads if its text was not UTF-8. It returns an error instead of
// throwing, because it may run when the body arrives, outside any call from the script.
func (c *vmCache) parseForm(data []byte, contentType string, reads *textReads) (goja.Value, error) {
	var form goja.Value
	var lossy bool
	thrown := c.rt.Try(func() { form, lossy = blob.ParseForm(c.vm, data, contentType) })
	if thrown != nil {
		return nil, thrown
	}

	if lossy {
		reads.sawInvalidUTF8 = true
	}
	return form, nil
}

// bodyArg returns the bytes of a form, a string or a buffer, and throws for any other value. Only a form has a
// contentType, which must replace that of the message: a multipart body has a new boundary.
func (f *frame) bodyArg(methodName string, v goja.Value) (data []byte, contentType string) {
	if data, contentType, ok := blob.EncodeForm(f.vm, v); ok {
		return data, contentType
	}
	return f.bytesArg(methodName, v), ""
}
