package adminext

import (
	"cmp"
	"encoding/json"
	"net/http"
	"time"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// ModuleTest is a module and a request to run it against.
type ModuleTest struct {
	Module  *resource.Module
	Request explain.Request
	// Upstream is the mock response body for all outgoing requests, including those to the upstream. If it is empty,
	// each request is echoed as JSON.
	Upstream string
	// SkipGuards skips the policies that check the client's credentials or IP address.
	SkipGuards bool
}

// ModuleTestResult is the outcome of a [ModuleTest].
type ModuleTestResult struct {
	Status int `json:"status"`
	// Headers are lines as in "Content-Type: text/plain".
	Headers []string `json:"headers"`
	// Body is empty if it is not text, and truncated if it is long. Size is its full length in bytes.
	Body string `json:"body"`
	Size int    `json:"size"`
	// Broken is true if a hook failed after the response had started, which aborts it.
	Broken bool `json:"broken,omitempty"`
	// Took is the response time. Steps lists hooks and upstream requests in order of completion.
	Took  time.Duration `json:"took"`
	Steps []tail.Step   `json:"steps"`
	// Lines holds console output and hook errors.
	Lines []ModuleLine `json:"lines"`
	// Reason is why a policy rejected the request, or another error.
	Reason string `json:"reason,omitempty"`
	// Route is the route that matched. OwnRoute is true if it was created for the test.
	Route    string `json:"route,omitempty"`
	OwnRoute bool   `json:"ownRoute,omitempty"`
	// Sent lists the outgoing requests, which were recorded but not delivered.
	Sent []string `json:"sent"`
}

// ModuleLine is a line that a module has written.
type ModuleLine struct {
	Level  string `json:"level"`
	Module string `json:"module,omitempty"`
	Text   string `json:"text"`
}

type moduleTestRequest struct {
	Module     json.RawMessage `json:"module"`
	Request    explain.Request `json:"request"`
	Upstream   string          `json:"upstream"`
	SkipGuards bool            `json:"skipGuards"`
}

// testModule runs the module in the request body against a test request, without storing it. Because this executes the
// caller's code, it requires the same permission as storing a module.
func testModule(c *call) (*reply, error) {
	kind := resource.MustKind("module")
	data, err := readBodyUpTo(kind.MaxBody+maxExplainBody, tooLargeHints[kind.Name], c.w, c.r)
	if err != nil {
		return nil, err
	}

	var request moduleTestRequest
	if err := json.Unmarshal(data, &request); err != nil || request.Module == nil {
		return nil, &resource.Error{
			Code:    resource.BadRequest,
			Message: `the body must have a module and a request, as in {"module":{"name":"hello","payload":"…"},"request":{"method":"GET","url":"/hello"}}`,
			Err:     err,
		}
	}
	warnings, err := c.warnAboutUnknownFields(data, request)
	if err != nil {
		return nil, err
	}

	object, err := resource.Decode(kind, request.Module, resource.Strict)
	if err != nil {
		return nil, err
	}
	module := object.(*resource.Module)
	module.Namespace = cmp.Or(module.Namespace, c.app.DefaultNamespace())
	if err := module.Validate(); err != nil {
		return nil, resource.ValidationError(err)
	}
	if err := c.rights.checkNamespace(module.Namespace); err != nil {
		return nil, err
	}

	if resource.OmitsEdition(request.Module) { // saving the module would keep the stored edition
		stored, err := c.readRecord(module.Key())
		if err == nil {
			module.Edition = int(gjson.GetBytes(stored.Data, "edition").Int())
		} else if resource.CodeOf(err) != resource.NotFound {
			return nil, err
		}
	}

	ctx := state.WithOrigin(c.r.Context(), state.Origin{}) // the module's writes are not attributed to the caller
	result, err := c.app.TestModule(ctx, ModuleTest{
		Module:     module,
		Request:    request.Request,
		Upstream:   request.Upstream,
		SkipGuards: request.SkipGuards,
	})
	if err != nil {
		return nil, err
	}
	return c.replyWithWarnings(http.StatusOK, result, warnings), nil
}
