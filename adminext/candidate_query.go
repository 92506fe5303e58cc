package adminext

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

const (
	maxDuration = 24 * time.Hour // longest allowed rehearsal or canary step
	maxShares   = 100
)

// dependentParams lists the query parameters that have no effect without another one.
var dependentParams = [...]struct{ name, requires string }{
	{"step", "canary"},
	{"max4xx", "canary"},
	{"expect", "canary"},
	{"minRequests", "step"},
	{"await", "step"},
	{"maxUndecided", "rehearse"},
	{"canaryBy", "canary"},
	{"maxLatency", "canary"},
	{"acceptUntested", "rehearse"},
	{"tokenHash", "canary"},
	{"hold", "tokenHash"},
}

// parseCandidateQuery parses a query such as "rehearse=60s" or "canary=5,25&step=5m", and returns a record with its
// settings. A candidate is a change under test: a rehearsal replays live requests against it without affecting clients,
// and a canary serves it to a share of the traffic.
func parseCandidateQuery(rawQuery string) (*candidate.Record, error) {
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return nil, resource.Errorf(resource.BadRequest, "invalid query: write 5%%25 for 5%%, or 5")
	}

	rehearse := query.Get("rehearse")
	canary := query.Get("canary")
	if (rehearse == "") == (canary == "") {
		return nil, resource.Errorf(
			resource.BadRequest, "either rehearse, such as 60s, or canary, such as 5%%, is required",
		)
	}

	for _, param := range dependentParams {
		if query.Get(param.name) != "" && query.Get(param.requires) == "" {
			return nil, resource.Errorf(resource.BadRequest, "%s has no effect without %s", param.name, param.requires)
		}
	}

	parse := parseRehearsalQuery
	if canary != "" {
		parse = parseCanaryQuery
	}
	record, err := parse(query)
	if err != nil {
		return nil, err
	}
	return record, parseAwaitedURLs(query, record)
}

func parseRehearsalQuery(query url.Values) (*candidate.Record, error) {
	d, err := parseDurationParam(query, "rehearse")
	if err != nil {
		return nil, err
	}

	record := &candidate.Record{Mode: candidate.Rehearsal, Ends: time.Now().Add(d).UTC()}
	for _, list := range query["acceptUntested"] {
		if list != "" {
			record.AcceptUntested = append(record.AcceptUntested, strings.Split(list, ",")...)
		}
	}
	return record, parsePercentageParam(query, "maxUndecided", &record.MaxUndecided)
}

// ignoredParameterWarnings warns about the parameters of a rehearsal or canary that have no effect.
func ignoredParameterWarnings(query url.Values) (warnings lint.Findings) {
	for _, name := range slices.Sorted(maps.Keys(query)) {
		switch name {
		case "rehearse", "maxUndecided", "canary", "step", "minRequests", "max4xx", "id", "namespace", "strict",
			"ignore", "canaryBy", "maxLatency", "acceptUntested", "expect", "await", "awaitUrl", "tokenHash", "hold",
			"consistency", "index", "dryRun":
		case "conclusive", "rules", "byAttempts": // the CLI of 0.12.0 sends these, and they have no effect
		case "maxErrors":
			if query.Get("canary") == "" {
				warnings.Add(lint.UnknownParameter, "", "maxErrors has no effect without canary")
			}
		default:
			warnings = append(warnings, lint.UnknownParameter.New("ignoring the unknown query parameter %q", name))
		}
	}
	return warnings
}

// parseCanaryQuery parses the shares, the limits and the schedule of a canary. A share is the fraction of the traffic
// that gets the change during one stage.
func parseCanaryQuery(query url.Values) (*candidate.Record, error) {
	shares, err := parseCanaryShares(query)
	if err != nil {
		return nil, err
	}
	record := &candidate.Record{
		Mode:       candidate.Canary,
		Share:      shares[0],
		By:         query.Get("canaryBy"),
		MaxErrors:  candidate.DefaultMaxErrors,
		Max4xx:     new(candidate.DefaultMax4xx),
		MaxLatency: candidate.DefaultMaxLatency,
		Omitted: candidate.OmittedLimits{
			MaxErrors:  query.Get("maxErrors") == "",
			Max4xx:     !query.Has("max4xx"),
			MaxLatency: !query.Has("maxLatency"),
		},
	}

	if err := parseCanaryLimits(query, record); err != nil {
		return nil, err
	}
	if err := parseTokenParams(query, record); err != nil {
		return nil, err
	}

	if query.Get("step") == "" {
		if len(shares) > 1 {
			missing := invalidParam("step", "is required for several stages, such as 5m")
			missing.Message = "a canary with several shares needs step, the duration of each, such as 5m"
			return nil, missing
		}
		return record, nil
	}
	if err := parseCanarySchedule(query, shares, record); err != nil {
		return nil, err
	}
	return record, nil
}

// parseCanaryLimits parses the parameters that decide when a canary fails into record. It also validates record.By.
func parseCanaryLimits(query url.Values, record *candidate.Record) error {
	if err := parsePercentageParam(query, "maxErrors", &record.MaxErrors); err != nil {
		return err
	}
	if query.Has("max4xx") { // reject an empty value, which may come from an unset CI variable
		text := query.Get("max4xx")
		limit, err := parsePercentage(text)
		if err != nil {
			return invalidParam("max4xx", "must be a percentage such as 5%%, not %q", text)
		}
		record.Max4xx = &limit
	}

	if query.Has("canaryBy") && record.By != candidate.ByRequest && record.By != candidate.ByAddress {
		return invalidParam("canaryBy", "must be request or address, not %q", record.By)
	}

	if query.Has("maxLatency") {
		text := query.Get("maxLatency")
		limit, err := duration.Parse(text)
		if err != nil || limit < time.Millisecond || limit > maxDuration {
			return invalidParam("maxLatency", "must be from 1ms to 24h, not %q", text)
		}
		record.MaxLatency = limit
	}

	// Each expect parameter names responses that do not count against the canary.
	for _, text := range query["expect"] {
		expected, ok := candidate.ParseExpectation(text)
		if !ok {
			return resource.Errorf(
				resource.BadRequest,
				"expect must be a resource and a status, such as route/shop/cart:401, not %q",
				text,
			)
		}
		record.Expected = append(record.Expected, expected)
	}
	return nil
}

// parseCanarySchedule parses step, and the parameters that decide when a canary with these shares advances, into
// record.
func parseCanarySchedule(query url.Values, shares []float64, record *candidate.Record) error {
	step, err := parseDurationParam(query, "step")
	if err != nil {
		return err
	}
	record.Schedule = &candidate.Schedule{Shares: shares, Step: step, MinRequests: candidate.EnoughRequests}
	record.Awaited = query["await"] // changes that the canary must have tried on an upstream before it is promoted

	if text := query.Get("minRequests"); text != "" {
		if record.Schedule.MinRequests, err = strconv.ParseUint(text, 10, 64); err != nil {
			return invalidParam("minRequests", "must be a number such as 20, not %q", text)
		}
	}
	return nil
}

// parseShares parses a comma-separated list of ascending percentages as fractions.
func parseShares(list string) ([]float64, error) {
	var shares []float64
	for text := range strings.SplitSeq(list, ",") {
		share, err := parsePercentage(strings.TrimSpace(text))
		switch {
		case err != nil || share == 0:
			return nil, invalidParam("canary", "must be a share of the clients such as 5%%, not %q", text)
		case len(shares) > 0 && share <= shares[len(shares)-1], len(shares) == maxShares:
			return nil, invalidParam(
				"canary", "must list up to %d shares in ascending order, such as 5%%,25%%,90%%", maxShares,
			)
		}
		shares = append(shares, share)
	}
	return shares, nil
}

// invalidParam returns the error for a query parameter. Its field error lets the console use its own name for it.
func invalidParam(name, format string, args ...any) *resource.Error {
	field := resource.Invalid(name, "", format, args...)
	return &resource.Error{Code: resource.BadRequest, Message: field.Error(), Fields: []*resource.FieldError{field}}
}

func parseDurationParam(query url.Values, name string) (time.Duration, error) {
	d, err := duration.Parse(query.Get(name))
	if err != nil || d < time.Second || d > maxDuration {
		return 0, invalidParam(name, "must be from 1s to 24h, not %q", query.Get(name))
	}
	return d, nil
}

// parsePercentageParam parses the named query parameter into value. An empty or missing parameter leaves value
// unchanged.
func parsePercentageParam(query url.Values, name string, value *float64) (err error) {
	if text := query.Get(name); text != "" {
		if *value, err = parsePercentage(text); err != nil {
			return invalidParam(name, "must be a percentage such as 1%%, not %q", text)
		}
	}
	return nil
}

// parsePercentage parses a number from 0 to 100 as a fraction. Both "5%" and "5" yield 0.05.
func parsePercentage(text string) (float64, error) {
	n, err := strconv.ParseFloat(strings.TrimSuffix(text, "%"), 64)
	if err == nil && !(n >= 0 && n <= 100) { // written as a negation, so that NaN fails too
		err = strconv.ErrRange
	}
	return n / 100, err
}
