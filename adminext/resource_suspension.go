package adminext

import (
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// putWithSuspensionWarning is like [call.putResource] for a resource that was decoded from body. It adds the result of
// [call.suspensionWarnings], which is an error in strict mode.
func (c *call) putWithSuspensionWarning(obj resource.Object, body []byte) (change.Result, error) {
	warnings := c.suspensionWarnings(obj.Key(), body)
	if err := change.RejectWarningsIfStrict(c.r.Context(), warnings); err != nil {
		return change.Result{}, err
	}

	result, err := c.putResource(obj)
	if err != nil {
		return result, err
	}

	c.logWarnings(warnings)
	result.Warnings = append(result.Warnings, warnings...)
	return result, nil
}

// suspensionWarnings warns if storing body under key lifts a consumer's suspension by omitting the field. It needs the
// JSON, because a decoded resource does not distinguish that from suspended: false.
func (c *call) suspensionWarnings(key resource.Key, body []byte) lint.Findings {
	onlyCreates := c.r.Header.Get("If-None-Match") == "*"
	if key.Kind != "consumer" || onlyCreates || gjson.GetBytes(body, "suspended").IsBool() {
		return nil
	}

	stored, _ := c.readRecord(key) // an error means that the consumer is new, or makes putResource fail too
	if !gjson.GetBytes(stored.Data, "suspended").Bool() {
		return nil
	}
	warning := lint.RevivedCredential.At(key, "suspended",
		"%s: replacing it lifts its suspension; set suspended to true or false", key)
	return lint.Findings{warning}
}
