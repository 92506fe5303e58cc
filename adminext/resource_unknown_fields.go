package adminext

import (
	"encoding/json"
	"reflect"
	"strings"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// readLenient parses the request body as a resource of c.kind. Like the original DGate, it accepts unknown fields, but
// it returns a warning for each.
func (c *call) readLenient() (resource.Object, lint.Findings, error) {
	body, err := readBody(c.w, c.r, c.kind)
	if err != nil {
		return nil, nil, err
	}
	return c.decodeLenient(body)
}

// decodeLenient is like [call.readLenient] for a body that has been read. It also fills in the default namespace.
func (c *call) decodeLenient(body []byte) (resource.Object, lint.Findings, error) {
	obj, err := resource.Decode(c.kind, body, resource.Lenient)
	if err != nil {
		return nil, nil, err
	}

	if err := c.kind.CheckNoStepsIgnored(body); err != nil {
		return nil, nil, resource.ValidationError(err)
	}

	warnings := lint.UnknownFields(c.kind, body)
	namespaceErr := c.applyDefaultNamespace(obj)
	for i := range warnings {
		warnings[i].Resource = lint.Resource(obj.Key())
	}
	if err := c.reportUnknownFields(warnings); err != nil {
		return nil, nil, err
	}
	return obj, warnings, namespaceErr
}

// reportUnknownFields logs warnings about unknown fields and puts them into the response header, because some
// responses have no body. In strict mode they are an error.
func (c *call) reportUnknownFields(warnings lint.Findings) error {
	if err := change.RejectWarningsIfStrict(c.r.Context(), warnings); err != nil {
		return err
	}

	for _, f := range c.lintOptions.WithoutAccepted(warnings) {
		c.log.Warn(
			"admin request has an unknown field", zap.String("path", c.r.URL.Path), zap.String("warning", f.Message),
			zap.String("rule", string(f.Rule)),
		)
	}
	c.addWarningHeaders(warnings)
	return nil
}

// warnAboutUnknownFields warns about the JSON fields in data that the struct type of decoded lacks. In strict mode,
// they are an error.
func (c *call) warnAboutUnknownFields(data []byte, decoded any) (lint.Findings, error) {
	warnings := unknownFields(data, reflect.TypeOf(decoded))
	return warnings, c.reportUnknownFields(warnings)
}

// unknownFields returns a warning for each field that json.Unmarshal ignores when it fills a struct of type t or a
// struct nested in it.
func unknownFields(data []byte, t reflect.Type) (warnings lint.Findings) {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(data, &members) // the caller has already decoded data successfully

	var names []string
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		names = append(names, name)
		if f.Type.Kind() == reflect.Struct {
			// UnderField puts name in front of the nested fields and their messages.
			warnings = append(warnings, unknownFields(members[name], f.Type).UnderField(name, name+": ")...)
		}
	}
	return append(lint.UnknownMembers(data, names), warnings...)
}
