package adminext

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// maxExplainBody limits the body of an explain request, in bytes.
const maxExplainBody = 1 << 20

// explainRequest describes how a request would be routed. It changes nothing, and is a POST only because it takes a
// body.
func explainRequest(c *call) (*reply, error) {
	data, err := readBodyUpTo(maxExplainBody, "", c.w, c.r)
	if err != nil {
		return nil, err
	}
	var request explain.Request
	if err := json.Unmarshal(data, &request); err != nil {
		return nil, &resource.Error{
			Code:    resource.BadRequest,
			Message: `the body must describe a request, as in {"method":"GET","url":"http://localhost/hello"}`,
			Err:     err,
		}
	}
	warnings, err := c.warnAboutUnknownFields(data, request)
	if err != nil {
		return nil, err
	}

	explanation, err := c.app.Explain(c.r.Context(), request)
	if err != nil {
		return nil, err
	}

	// A caller that is limited to some namespaces learns nothing about the others.
	if !c.rights.coversAllNamespaces() {
		if !c.rights.coversNamespace(explanation.Namespace) {
			return nil, forbidden(
				"no domain routes this request to a namespace of %s: specify one of %s",
				c.rights.Author,
				c.rights.namespaceList(),
			)
		}
		// Others lists the resources that nearly match the request.
		explanation.Others = slices.DeleteFunc(explanation.Others, func(o explain.Other) bool {
			return !c.rights.coversNamespace(o.Namespace)
		})
	}
	return c.replyWithWarnings(http.StatusOK, explanation, warnings), nil
}
