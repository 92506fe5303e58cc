package hook_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

const (
	urlEncodedType = "application/x-www-form-urlencoded"
	multipartType  = "multipart/form-data; boundary=B"
	binaryFile     = "\xff\x00\x89"
	formWithFile   = "--B\r\nContent-Disposition: form-data; name=\"f\"; filename=\"a.bin\"\r\n\r\n" +
		binaryFile + "\r\n--B--\r\n"
)

func TestEditedUploadKeepsItsFile(t *testing.T) {
	const code = `const form = await q.formData(); form.set("city", "Köln"); q.writeBody(form)`
	r := post(encodeContent(t, "gzip", formWithFile))
	r.Header.Set("Content-Type", multipartType)
	r.Header.Set("Content-Encoding", "gzip")
	if _, err := serve(t, newPool(t, handlerModule(code), js.Limits{}), r); err != nil {
		t.Fatal(err)
	}

	file, header, err := r.FormFile("f")
	if err != nil {
		t.Fatalf("parse the edited form: %v", err)
	}
	got := []string{header.Filename, readAll(t, file), r.FormValue("city")}
	if diff := cmp.Diff([]string{"a.bin", binaryFile, "Köln"}, got); diff != "" {
		t.Errorf("file name, file and added field (-want +got):\n%s", diff)
	}
}

func TestURLSearchParamsAreWrittenURLEncoded(t *testing.T) {
	const code = `const form = new URLSearchParams(await q.formData()); form.append("a", "x&ü"); q.writeBody(form)`
	r := post("a=1+2")
	r.Header.Set("Content-Type", urlEncodedType)
	if _, err := serve(t, newPool(t, handlerModule(code), js.Limits{}), r); err != nil {
		t.Fatal(err)
	}

	if err := r.ParseForm(); err != nil {
		t.Fatalf("parse the edited form: %v", err)
	}
	if diff := cmp.Diff(url.Values{"a": {"1 2", "x&ü"}}, r.PostForm); diff != "" {
		t.Errorf("fields (-want +got):\n%s", diff)
	}
}

func TestFormDataRejectsOtherBodies(t *testing.T) {
	const want = "TypeError: formData: the body must be multipart/form-data"
	for _, code := range []string{`return q.formData().catch(String)`, `return u.formData().catch(String)`} {
		if got := evalInModifier(t, true, code); !strings.HasPrefix(got, `"`+want) {
			t.Errorf("%s: got %s, want %s", code, got, want)
		}
	}
}

func TestOwnPropertyHidesFormData(t *testing.T) {
	if got := evalInModifier(t, false, `q.formData = 1; return q.formData`); got != "1" {
		t.Errorf("formData is %s after an assignment, want 1", got)
	}
}
