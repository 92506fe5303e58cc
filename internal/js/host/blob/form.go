package blob

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"mime/multipart"
	"net/textproto"
	"strings"
	"unicode/utf8"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	webform "github.com/dgate-io/caddy-dgate/internal/web/form"
)

// escape escapes field names and file names as browsers do.
var escape = strings.NewReplacer("\r\n", "%0D%0A", "\r", "%0D", "\n", "%0A", `"`, "%22")

// unescape reverses escape.
var unescape = strings.NewReplacer("%0D", "\r", "%0A", "\n", "%22", `"`)

// EncodeForm returns the content and the Content-Type of a FormData or URLSearchParams. ok is false if v is neither.
func EncodeForm(vm *js.VM, v goja.Value) (data []byte, contentType string, ok bool) {
	switch {
	case native.TypeName(v) == "URLSearchParams":
		return []byte(v.String()), "application/x-www-form-urlencoded;charset=UTF-8", true
	case blobScript.Is(vm, "isForm", v):
		data, contentType = encodeMultipart(vm, v)
		return data, contentType, true
	}
	return nil, "", false
}

// encodeMultipart serializes a FormData as multipart/form-data. contentType includes the boundary.
func encodeMultipart(vm *js.VM, form goja.Value) (data []byte, contentType string) {
	var buf bytes.Buffer
	w := multipart.NewWriter(&buf)
	vm.Must(w.SetBoundary(newBoundary(vm)))

	vm.Runtime().ForOf(blobScript.Call(vm, "parts", form), func(item goja.Value) bool {
		// An entry is an array with these indexes. Only files have the last two.
		const nameIndex, bytesIndex, fileNameIndex, mediaTypeIndex = "0", "1", "2", "3"
		entry, _ := item.(*goja.Object)

		header := textproto.MIMEHeader{}
		disposition := fmt.Sprintf(`form-data; name="%s"`, escape.Replace(entry.Get(nameIndex).String()))
		if fileName := entry.Get(fileNameIndex); !native.IsNullish(fileName) {
			disposition += fmt.Sprintf(`; filename="%s"`, escape.Replace(fileName.String()))
			header.Set("Content-Type", entry.Get(mediaTypeIndex).String())
		}
		header.Set("Content-Disposition", disposition)

		part, err := w.CreatePart(header)
		vm.Must(err)
		value := bytesOrNil(vm, entry.Get(bytesIndex))
		vm.RunOutsideCPULimit(len(value), func() { _, err = part.Write(value) })
		vm.Must(err)
		return true
	})

	vm.Must(w.Close())
	return buf.Bytes(), w.FormDataContentType()
}

// newBoundary returns a random multipart boundary. It is the same in all replays of a request, so that a rehearsal can
// compare the bodies.
func newBoundary(vm *js.VM) string {
	var random [30]byte
	_, _ = vm.RandomReader("boundary").Read(random[:]) // the random source never fails
	return hex.EncodeToString(random[:])
}

// Form parses a body into a FormData, according to its Content-Type: URL-encoded or multipart. It throws a TypeError
// for any other type and for a malformed multipart body.
func Form(vm *js.VM, data []byte, contentType string) goja.Value {
	form, _ := ParseForm(vm, data, contentType)
	return form
}

// ParseForm is like [Form], and also reports whether a name or a text field has U+FFFD, which stands for invalid UTF-8.
func ParseForm(vm *js.VM, data []byte, contentType string) (form *goja.Object, lossy bool) {
	form = native.Rethrow(vm.Runtime().New(blobScript.Object(vm).Get("FormData")))
	appendMethod := native.RequireFunction(vm, "append", form.Get("append"))
	toValue := vm.Runtime().ToValue
	appendEntry := func(name string, value goja.Value) {
		lossyValue := goja.IsString(value) && strings.ContainsRune(value.String(), utf8.RuneError)
		if lossyValue || strings.ContainsRune(name, utf8.RuneError) {
			lossy = true
		}
		native.Invoke(appendMethod, form, toValue(name), value)
	}

	parsed, err := webform.ParseContentType(contentType)
	switch {
	case parsed.Media == webform.URLEncoded:
		for pair := range strings.SplitSeq(string(data), "&") {
			if name, value, _ := strings.Cut(pair, "="); pair != "" {
				appendEntry(native.FormDecode(name), toValue(native.FormDecode(value)))
			}
		}
	case err != nil || parsed.Media != webform.Multipart || parsed.Boundary == "":
		vm.ThrowType(
			"formData: the body must be multipart/form-data or application/x-www-form-urlencoded, but its Content-Type is %q",
			contentType,
		)
	default:
		readMultipart(vm, data, parsed.Boundary, appendEntry)
	}
	return form, lossy
}

// readMultipart calls appendEntry for each part of a multipart body, with a string or a File as the value. It throws a
// TypeError if the body is malformed.
func readMultipart(vm *js.VM, data []byte, boundary string, appendEntry func(name string, value goja.Value)) {
	reader := webform.NewReader(data, boundary)
	for {
		part, err := reader.Next()
		if errors.Is(err, io.EOF) { // also the error for some incomplete bodies
			if !bytes.Contains(data, []byte("--"+boundary+"--")) {
				vm.ThrowType("formData: the body is incomplete, or does not use the boundary in its Content-Type")
			}
			return
		}

		if err != nil {
			vm.ThrowType("formData: %v", err)
		}
		appendEntry(readPart(vm, part))
	}
}

// readPart returns the name and the value of a part of a form: a File if it has a file name, and otherwise a string.
func readPart(vm *js.VM, part *webform.Part) (name string, value goja.Value) {
	content, err := io.ReadAll(part)
	if err != nil {
		vm.ThrowType("formData: %v", err)
	}

	toValue := vm.Runtime().ToValue
	value = toValue(native.DecodeUTF8(content))
	if part.HasFileName {
		mediaType := toValue(part.Header.Get("Content-Type"))
		value = blobScript.Call(
			vm,
			"file",
			native.Uint8Array(vm, content),
			toValue(unescape.Replace(part.FileName)),
			mediaType,
		)
	}
	return unescape.Replace(part.Name), value
}
