package ratelimit

import (
	"encoding/json"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// The option window has two Go fields, because the type of Window cannot hold a calendar period. The methods in this
// file map both to one JSON member. Window's JSON tag has the option "string", which makes package options leave that
// member to these methods.

// fields has the fields of RateLimit without its methods.
type fields RateLimit

// slidingWindow decodes the option window as a duration.
type slidingWindow struct {
	Window caddy.Duration `json:"window"`
}

// MarshalJSON implements [json.Marshaler].
func (l RateLimit) MarshalJSON() ([]byte, error) {
	out := struct {
		fields
		Window any `json:"window,omitempty"`
	}{fields: fields(l)}
	if l.Period != "" {
		out.Window = l.Period
	} else if l.Window != 0 {
		out.Window = l.Window
	}
	return json.Marshal(out)
}

// UnmarshalJSON implements [json.Unmarshaler]. It rejects unknown fields, and leaves an invalid window to Provision.
func (l *RateLimit) UnmarshalJSON(data []byte) error {
	in := struct {
		*fields
		Window json.RawMessage `json:"window"`
	}{fields: (*fields)(l)}
	if err := options.UnmarshalStrict(data, &in); err != nil {
		return err
	}

	l.decodeWindow(in.Window)
	return nil
}

// decodeWindow sets Period or Window from the JSON of the option window, which is nil if the option is absent. It keeps
// an error and the warnings for Provision.
func (l *RateLimit) decodeWindow(window json.RawMessage) {
	if window == nil {
		return
	}
	var period string
	if json.Unmarshal(window, &period) == nil && ratelimit.IsCalendarPeriod(period) {
		l.Period = period
		return
	}

	// Decode the duration like any other option, which also accepts other forms of it.
	var sliding slidingWindow
	notes, err := options.Decode("", []byte(`{"window":`+string(window)+`}`), &sliding)
	l.Window = sliding.Window
	l.windowErr = err
	l.warnings = notes.Warnings
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate_rate_limit [<matcher>] {
//	    limit    <number>
//	    window   <duration>|day|week|month
//	    timezone <name>
//	    name     <name>
//	    by       <text>
//	    burst    <number>
//	    plan     <name> <limit>|unlimited
//	    skip_gateway_errors [true|false]
//	}
func (l *RateLimit) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	return options.Block(d, map[string]func() error{
		"limit":    options.Int(d, &l.Limit),
		"by":       options.String(d, &l.By),
		"burst":    options.Int(d, &l.Burst),
		"name":     options.String(d, &l.Name),
		"timezone": options.String(d, &l.Timezone),
		"window": func() error {
			if d.NextArg() {
				if ratelimit.IsCalendarPeriod(d.Val()) {
					l.Period = d.Val()
					return nil
				}
				d.Prev()
			}
			return options.Duration(d, &l.Window)()
		},
		"plan":                planOption(d, &l.Plans, planLimitOption),
		"skip_gateway_errors": options.OptionalBool(d, &l.SkipGatewayErrors),
	}, "plan") // only plan may be repeated
}
