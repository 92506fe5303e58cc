package certs

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddytls"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs/internal/domaintls"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
)

// acmeIssuer is Caddy's ACME issuer, or an issuer that embeds it. Other issuers are left as they are.
type acmeIssuer interface {
	GetACMEIssuer() *caddytls.ACMEIssuer
}

// ExposeRetryAfter makes the ACME issuers of app copy the Retry-After header into their error messages. Caddy passes on
// only the message, and not every CA states the retry time there. Call it before the app starts.
func ExposeRetryAfter(app *caddytls.TLS) {
	if app == nil || app.Automation == nil {
		return
	}
	for _, policy := range app.Automation.Policies {
		for _, issuer := range policy.Issuers {
			acme, ok := issuer.(acmeIssuer)
			if !ok {
				continue
			}

			httpClient := private.Client(acme.GetACMEIssuer())
			if httpClient == nil {
				continue
			}
			if _, wrapped := httpClient.Transport.(retryAfterTransport); !wrapped {
				httpClient.Transport = retryAfterTransport{httpClient.Transport}
			}
		}
	}
}

// retryAfterTransport copies the Retry-After header into the detail of an ACME problem.
type retryAfterTransport struct{ http.RoundTripper }

// maxProblemBytes is how many bytes of a problem document are read.
const maxProblemBytes = 64 << 10

// RoundTrip implements [http.RoundTripper]. It rewrites the body of an error response that has a valid Retry-After.
func (t retryAfterTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if err != nil || resp.StatusCode < 400 {
		return resp, err
	}

	retryAt := parseRetryAfter(resp.Header.Get("Retry-After"), time.Now())
	if retryAt.IsZero() {
		return resp, nil
	}

	unreadBody := resp.Body
	data, err := io.ReadAll(io.LimitReader(unreadBody, maxProblemBytes))
	if err != nil {
		unreadBody.Close() //nolint:errcheck // it has failed already
		return nil, err
	}

	// Serve the rewritten problem, followed by whatever was beyond the read limit.
	resp.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(withRetryTime(data, retryAt)), unreadBody), unreadBody}
	resp.ContentLength = -1 // the length has changed, and is unknown
	return resp, nil
}

// parseRetryAfter parses a Retry-After value, in seconds or as a date. It returns zero for an invalid value.
func parseRetryAfter(text string, now time.Time) time.Time {
	if seconds, err := strconv.ParseUint(text, 10, 31); err == nil {
		return now.Add(time.Duration(seconds) * time.Second) //nolint:gosec // seconds fits in 31 bits
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return time.Time{}
	}
	return at
}

// withRetryTime appends retryAt to the detail field of the ACME problem in data. It returns data unchanged if the
// detail already states a retry time, or if data is not a JSON object.
func withRetryTime(data []byte, retryAt time.Time) []byte {
	var problem map[string]any
	if json.Unmarshal(data, &problem) != nil || problem == nil {
		return data
	}

	detail, _ := problem["detail"].(string)
	if !domaintls.ParseRetryAfter(detail).IsZero() {
		return data
	}

	problem["detail"] = detail + " (retry after " + retryAt.UTC().Format(time.DateTime) + " UTC)"
	changed, err := json.Marshal(problem)
	if err != nil {
		return data
	}
	return changed
}

var _ acmeIssuer = (*caddytls.ACMEIssuer)(nil)
