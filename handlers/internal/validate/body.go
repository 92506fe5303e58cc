package validate

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/form"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// sameAsBody is the value in the option content that stands for the schema of the option body.
const sameAsBody = `"body"`

func isJSON(media string) bool {
	return strings.HasSuffix(media, "/json") || strings.HasSuffix(media, "+json")
}

// provisionContent validates the option content, and compiles its schemas. A media type that is accepted unchecked gets
// a nil schema.
func (v *Validate) provisionContent() error {
	v.bodySchemas = make(map[string]*partSchema, len(v.Content))
	for _, key := range slices.Sorted(maps.Keys(v.Content)) {
		option := resource.MemberField("content", key)
		mediaType := strings.ToLower(key)
		parsed, _, _ := mime.ParseMediaType(key) // the comparison below also rejects a malformed key
		if parsed != mediaType || !strings.Contains(mediaType, "/") {
			return fmt.Errorf("%s must be a media type without parameters, such as text/csv or image/*", option)
		}
		if _, isDuplicate := v.bodySchemas[mediaType]; isDuplicate {
			return fmt.Errorf("%s is listed twice", option)
		}

		if string(v.Content[key]) == "true" { // the schema true accepts any body
			v.bodySchemas[mediaType] = nil
			continue
		}
		schema, err := v.compileContentSchema(option, mediaType, v.Content[key])
		if err != nil {
			return err
		}
		v.bodySchemas[mediaType] = schema
	}
	return nil
}

// compileContentSchema compiles the schema of a media type in the option content. option is its path, for errors.
func (v *Validate) compileContentSchema(option, mediaType string, schema json.RawMessage) (*partSchema, error) {
	if !isJSON(mediaType) && !isForm(mediaType) && !strings.HasSuffix(mediaType, "/*") {
		return nil, fmt.Errorf("%s must be true: only JSON and forms can have a schema", option)
	}
	if string(schema) != sameAsBody {
		return newPartSchema(option, "body", schema, v.OpenAPI)
	}
	if v.body == nil {
		return nil, fmt.Errorf("%s refers to body, which is not set", option)
	}
	return v.body, nil
}

// releaseUnusedShapes frees the decoded schemas (shapes) that only JSON bodies use. A shape serves to convert the
// strings of a form to their types, which JSON does not need.
func (v *Validate) releaseUnusedShapes() {
	needed := map[*partSchema]bool{v.body: false}
	for media, s := range v.bodySchemas {
		needed[s] = needed[s] || !isJSON(media)
	}
	for s, neededForForms := range needed {
		if s != nil && !neededForForms {
			s.shape = nil
			s.properties = nil
		}
	}
}

// schemaFor returns the schema of the most specific option that accepts a media type, and whether any accepts it. The
// schema is nil if the body is accepted without being read.
func (v *Validate) schemaFor(media string) (s *partSchema, accepted bool) {
	if s, ok := v.bodySchemas[media]; ok {
		return s, true
	}

	major, minor, hasSubtype := strings.Cut(media, "/")
	if _, suffix, ok := strings.Cut(minor, "+"); ok {
		if s, ok := v.bodySchemas[major+"/*+"+suffix]; ok {
			return s, true
		}
	}

	if v.body != nil && (media == "application/json" || strings.HasSuffix(media, "+json")) {
		return v.body, true
	}

	// Fall back to ranges such as image/* and */*. Only JSON and forms can be checked against their schema.
	s, accepted = v.bodySchemas[major+"/*"]
	if !accepted || !hasSubtype {
		s, accepted = v.bodySchemas["*/*"]
	}
	if !isJSON(media) && !isForm(media) {
		s = nil
	}
	return s, accepted
}

// checkBody validates the body, and puts it back for later handlers. It rejects bodies that the upstream could parse
// differently. Each violation is a field and its problem. If there are any, status is the status to respond with, where
// zero means 400. The error is set only if the body cannot be read, or the client has left.
func (v *Validate) checkBody(r *http.Request) (status int, violations []violation, _ error) {
	if httpmsg.IsWebSocketConnect(r) {
		return 0, nil, nil
	}

	// If the header is repeated or malformed, the upstream could read another type.
	contentType, typeErr := form.ContentTypeOf(r.Header)
	media := contentType.Media
	schema, accepted := v.schemaFor(media)
	acceptedUnchecked := typeErr == nil && accepted && schema == nil
	if acceptedUnchecked && r.ContentLength != 0 { // an empty body may still be a violation
		return 0, nil, nil
	}

	body, err := v.readBody(r)
	if err != nil {
		return 0, nil, err
	}
	if policy.Size(len(body)) > v.MaxBody {
		tooLarge := violation{"body", fmt.Sprintf("must have at most %d bytes", v.MaxBody)}
		return http.StatusRequestEntityTooLarge, []violation{tooLarge}, nil
	}
	putBodyBack(r, body)

	if len(body) == 0 {
		if v.allowsEmptyBody(r.Method) {
			return 0, nil, nil
		}
		if schema == nil || media != form.URLEncoded { // an empty URL-encoded form is checked below
			return 0, []violation{{"body", "is required"}}, nil
		}
	}

	switch {
	case typeErr != nil:
		return unsupported("content-type", "must be one valid media type, with each parameter at most once")
	case schema == nil:
		return unsupported("content-type", "must be "+v.mediaTypes())
	case httpmsg.IsCompressed(r.Header):
		return unsupported("content-encoding", "must be identity: the body must not be compressed")
	case !isReadableAsUTF8(body, contentType):
		return unsupported("content-type", charsetProblem)
	}

	if len(body) > memory.SmallBody {
		if err := TakeParser(r.Context()); err != nil {
			return 0, nil, err
		}
		defer ReturnParser()
	}

	switch media {
	case form.URLEncoded:
		return 0, schema.checkURLEncoded(string(body), "form"), nil
	case form.Multipart:
		contentType.AddQuotes(r.Header)
		return 0, schema.checkMultipart(body, contentType), nil
	}
	return 0, schema.checkJSON(body), nil
}

// unsupported returns the result of checkBody for a header that gets 415.
func unsupported(header, problem string) (status int, _ []violation, _ error) {
	return http.StatusUnsupportedMediaType, []violation{{"headers." + header, problem}}, nil
}

// readBody reads the body of r, up to one byte more than v.MaxBody, so that the caller can detect a longer one.
func (v *Validate) readBody(r *http.Request) ([]byte, error) {
	body, err := request.ReadBody(r, "validate", int64(v.MaxBody)+1)
	if errors.Is(err, memory.ErrShort) {
		return nil, err
	}
	if timeout := httpmsg.AsBodyTimeout(err); timeout != nil {
		return nil, timeout
	}
	if err != nil {
		return nil, caddyhttp.Error(http.StatusBadRequest, fmt.Errorf("read the body: %w", err))
	}
	return body, nil
}

// putBodyBack lets later handlers read a body that has been read in full.
func putBodyBack(r *http.Request, body []byte) {
	r.Body = httpmsg.NewBufferedBody(body, nil)
	r.ContentLength = int64(len(body))
	r.TransferEncoding = nil
	if len(body) == 0 {
		r.Body = http.NoBody
	}
}

// allowsEmptyBody reports whether the body is optional, or the method usually has none.
func (v *Validate) allowsEmptyBody(method string) bool {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodOptions:
		return true
	case http.MethodDelete:
		return v.OptionalBody || !v.OpenAPI
	}
	return v.OptionalBody
}

// charsetProblem describes a body whose text the upstream would decode differently.
const charsetProblem = "must have the charset UTF-8, or ASCII text with a charset such as ISO-8859-1"

// isReadableAsUTF8 reports whether a body means the same in its declared charset as in UTF-8.
func isReadableAsUTF8(body []byte, contentType form.ContentType) bool {
	if contentType.Charset != form.ASCIIBased {
		return contentType.Charset == form.UTF8
	}
	if contentType.Media == form.Multipart {
		return true // it may have files, so checkMultipart tests each field
	}

	text := string(body)
	if contentType.Media == form.URLEncoded {
		text, _ = url.QueryUnescape(text) // checkURLEncoded reports an invalid escape
	}
	return contentType.Charset.AgreesWithUTF8(text)
}

// mediaTypes lists the accepted media types for an error message.
func (v *Validate) mediaTypes() string {
	all := slices.Collect(maps.Keys(v.bodySchemas))
	if v.body != nil {
		all = append(all, "application/json")
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " or ")
}

// checkJSON returns the violations of a JSON body.
func (s *partSchema) checkJSON(body []byte) []violation {
	if !utf8.Valid(body) {
		return []violation{{"body", "must be valid UTF-8"}}
	}
	if violations := s.check(body); violations != nil {
		return violations
	}
	if err := checkDuplicateMembers(body); err != nil {
		return []violation{{"body", err.Error()}}
	}
	return nil
}

// checkDuplicateMembers rejects JSON in which an object has a member twice: some programs read the first one, others
// the last.
func checkDuplicateMembers(data []byte) error {
	// The decoder reads a bytes.Buffer in place. Without the option, it would also reject half of a surrogate pair.
	_, err := jsontext.NewDecoder(bytes.NewBuffer(data), jsontext.AllowInvalidUTF8(true)).ReadValue()

	syntaxErr, ok := errors.AsType[*jsontext.SyntacticError](err)
	if ok && errors.Is(err, jsontext.ErrDuplicateName) {
		return fmt.Errorf("must not have %.100q twice in an object", syntaxErr.JSONPointer.LastToken())
	}
	return err
}
