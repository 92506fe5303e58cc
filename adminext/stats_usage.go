package adminext

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Quota is a consumer's use of a limit.
type Quota = ratelimit.Quota

// ModelUsage counts the LLM tokens that a consumer has used with one model.
type ModelUsage = ratelimit.ModelUsage

// modelRow adds the window, count and used fields of a [Quota] to a [ModelUsage], so that the usage endpoint can return
// both types in one list.
type modelRow struct {
	ModelUsage
	Window string `json:"window"`
	Count  string `json:"count"`
	Used   int64  `json:"used"`
}

// usageSegment is the last path segment of a consumer's usage endpoint.
const usageSegment = "usage"

// consumerUsageMethods holds the endpoints of a consumer's quotas.
var consumerUsageMethods = methods{
	http.MethodGet:    {run: serveConsumerUsage, requiredPermission: permRead, admitsKeysRole: true},
	http.MethodDelete: {run: serveConsumerUsage, requiredPermission: permWrite},
}

// serveConsumerUsage lists a consumer's quotas and LLM tokens. A DELETE first resets their counters.
func serveConsumerUsage(c *call) (*reply, error) {
	key := c.kind.KeyOf(c.pathParams[:len(c.pathParams)-1]...) // without the segment "usage"
	record, err := c.readRecord(key)
	if err != nil {
		return nil, err
	}

	consumer := new(resource.Consumer)
	if err := json.Unmarshal(record.Data, consumer); err != nil {
		return nil, err
	}
	consumer.SetKey(key)

	reset := c.r.Method == http.MethodDelete
	var report adminapi.UsageReport
	if !reset { // a reset reaches the other nodes when they are back
		report.MissingNodes = c.app.MissingCounts(c.r.Context())
	}
	if err := c.requireWholeReport(report); err != nil {
		return nil, err
	}

	quotas, err := c.app.Usage(consumer, reset)
	if err != nil {
		return nil, withConflictStatus(err)
	}
	if reset {
		c.logOperation(
			"reset the usage of a consumer", zap.String("namespace", key.Namespace), zap.String("consumer", key.Name),
		)
	}

	rows := make([]any, 0, len(quotas))
	for _, quota := range quotas {
		rows = append(rows, quota)
	}
	for _, u := range c.app.TokenUsage(consumer, reset) {
		rows = append(rows, modelRow{ModelUsage: u, Window: "month", Count: "tokens", Used: u.Input + u.Output})
	}

	response := dataReply(http.StatusOK, rows)
	for _, node := range report.MissingNodes {
		response.header.Add(adminapi.MissingHeader, node)
	}
	return response, nil
}

// requireWholeReport fails if a report lacks counts, unless the caller has asked for a partial one.
func (c *call) requireWholeReport(report adminapi.UsageReport) error {
	if acceptsPartial, err := c.boolParam("partial"); err != nil || acceptsPartial {
		return err
	}

	var reasons []string
	if len(report.MissingNodes) > 0 {
		reasons = append(reasons, "no data from "+strings.Join(report.MissingNodes, ", ")+
			": start or reconnect each, or remove it from the cluster if it is gone for good")
	}
	for _, gap := range report.Gaps {
		if gap.IsLoss {
			reasons = append(reasons, gap.Reason)
		}
	}
	if len(reasons) == 0 {
		return nil
	}

	return &statusError{http.StatusServiceUnavailable, fmt.Errorf(
		"the report is incomplete: %s. To get it anyway, pass --partial (partial=true in the API)",
		strings.Join(reasons, "; "),
	)}
}
