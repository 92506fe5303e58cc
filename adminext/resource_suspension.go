package adminext

import (
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// putWithSuspensionWarning is like [call.putResource] for a resource that was decoded from body. It warns if the body
// lifts a consumer's suspension by omitting the field. The decoded resource cannot tell that from suspended: false.
func (c *call) putWithSuspensionWarning(obj resource.Object, body []byte) (change.Result, error) {
	var warnings lint.Findings
	key := obj.Key()
	onlyCreates := c.r.Header.Get("If-None-Match") == "*"
	if key.Kind == "consumer" && !onlyCreates && !gjson.GetBytes(body, "suspended").IsBool() {
		stored, _ := c.readRecord(key) // an error means that the consumer is new, or makes putResource fail too
		if gjson.GetBytes(stored.Data, "suspended").Bool() {
			warnings = append(warnings, lint.RevivedCredential.At(key, "suspended",
				"%s: replacing it lifts its suspension; set suspended to true or false", key))
		}
	}
	if err := change.RejectWarningsIfStrict(c.r.Context(), warnings); err != nil {
		return change.Result{}, err
	}

	result, err := c.putResource(obj)
	if err == nil {
		c.logWarnings(warnings)
		result.Warnings = append(result.Warnings, warnings...)
	}
	return result, err
}
