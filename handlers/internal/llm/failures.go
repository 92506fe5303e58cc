package llm

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	services "github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/resource/llmapi"
)

// reportResponse records what the provider's response says about the current entry. It runs when the response has
// ended, because a stream can begin with 200 and then hold only an error. providerMeter is nil if no provider has
// responded.
func (x *exchange) reportResponse(r *http.Request, providerMeter *meter) {
	// A provider may still count tokens for an account that has no credit, so such a call says nothing about the model.
	if providerMeter == nil || x.call.kind == llmapi.UsuallyFree {
		return
	}

	status := providerMeter.status
	switch {
	case status == http.StatusTooManyRequests, status == http.StatusPaymentRequired: // the account may lack credit
		policy.Count(r, throttledCounter, x.entryName())
		x.reportIfPersistent(r, status)
	case status >= http.StatusInternalServerError:
		x.reportIfPersistent(r, status)
	case status >= http.StatusBadRequest:
		// The client may be at fault, so the entry neither fails nor recovers.
	case providerMeter.counts.failedBeforeOutput:
		policy.Count(r, streamErrorsCounter, x.entryName())
		if !providerMeter.counts.errorIsClients {
			x.reportEntry(r, streamError(status, providerMeter.counts.errorCode))
		}
	default:
		policy.Count(r, successesCounter, x.entryName())
		x.errorStreaks.end(x.streakKey(r))
		x.reportEntry(r, nil)
	}
}

// recordStreamError makes a request count as failed if its response has a 2xx status, but holds only an error.
func (x *exchange) recordStreamError(counts *responseCounts) {
	if !counts.failedBeforeOutput {
		return
	}

	x.state.Reason = streamError(http.StatusOK, counts.errorCode).Error()
	x.state.Outcome = tail.Upstream
	x.state.Attempts.Status = http.StatusBadGateway
	if counts.errorIsClients {
		x.state.Outcome = tail.Client
		x.state.Attempts.Status = http.StatusBadRequest
	}
}

// reportIfPersistent reports an error status once the entry has had minErrorStreak of them in a row.
func (x *exchange) reportIfPersistent(r *http.Request, status int) {
	length := x.errorStreaks.extend(x.streakKey(r))
	if length >= minErrorStreak {
		x.reportEntry(r, statusError(status))
	}
}

func (x *exchange) streakKey(r *http.Request) streakKey {
	return streakKey{
		namespace: x.state.Namespace,
		entry:     x.entryName(),
		canary:    overlay.ViewOf(r.Context()).SeesChanges(),
	}
}

// reportEntry records for events and status that the current entry fails, or that it works if err is nil. It does not
// affect which entries are tried.
func (x *exchange) reportEntry(r *http.Request, err error) {
	if overlay.ViewOf(r.Context()).SeesChanges() { // a canary has its own report
		return
	}
	subject := event.Subject{Namespace: x.state.Namespace, Task: "llm", Name: x.entryName()}
	x.eventReporter.RecordAttempt(r.Context(), subject, err)
}

// entryName names the current entry in events and metrics. Without a list of models, it names only the service,
// because clients could otherwise add any number of names.
func (x *exchange) entryName() string {
	service := cmp.Or(x.entry.Service, x.service)
	if x.Models == nil {
		return "service " + service
	}
	return x.entry.Model + " of " + service
}

// failoverCause says why an attempt has failed. earlier is the last fault before it.
func failoverCause(fault, earlier *services.Fault) error {
	if fault == nil || fault == earlier {
		return errors.New("the service is unavailable")
	}
	return cmp.Or(fault.Err, statusError(fault.Status))
}

func statusError(status int) error { return fmt.Errorf("the provider responded with %d", status) }

// streamError describes a successful response that holds only an error. code may be "".
func streamError(status int, code string) error {
	if code == "" {
		return fmt.Errorf("the provider responded with %d, but sent only an error", status)
	}
	return fmt.Errorf("the provider responded with %d, but sent only the error %s", status, code)
}

// plainErrorCode matches a code such as overloaded_error, and no text that could quote a prompt or a key.
var plainErrorCode = regexp.MustCompile(`^[A-Za-z_]{1,40}$`)

// errorCodePaths are the places where providers put the code of an error.
var errorCodePaths = []string{"error.code", "error.type", "error.status", "response.error.code", "code"}

// clientErrorCodes are the providers' codes for a request that is invalid. Some servers use an HTTP status.
var clientErrorCodes = []string{
	invalidRequest, "invalid_request", "invalid_prompt", "context_length_exceeded", "request_too_large",
	"content_filter", "INVALID_ARGUMENT", "400", "413", "422",
}

// blamesClient reports whether the error in a response or an event says that the request is invalid.
func blamesClient(doc gjson.Result) bool {
	return slices.ContainsFunc(errorCodePaths, func(path string) bool {
		return slices.Contains(clientErrorCodes, doc.Get(path).String())
	})
}

// errorCodeOf returns the provider's code for the error in a response or an event, or "".
func errorCodeOf(doc gjson.Result) string {
	for _, path := range errorCodePaths {
		if code := doc.Get(path).Str; plainErrorCode.MatchString(code) {
			return strings.Clone(code)
		}
	}
	return ""
}
