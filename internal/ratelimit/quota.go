package ratelimit

import "time"

// Quota is a consumer's use of a limit.
type Quota struct {
	// Name is the option name.
	Name string `json:"name,omitempty"`
	// Of lists the resources that have the limit, as in "route orders".
	Of []string `json:"of"`
	// When is the condition of a limit without a name.
	When string `json:"when,omitempty"`
	// Window is a duration or a calendar period.
	Window string `json:"window"`
	// Timezone is that of a calendar period, if it is not UTC.
	Timezone string `json:"timezone,omitempty"`
	// Count is "tokens", or empty for requests.
	Count string `json:"count,omitempty"`
	// Limit is that of the consumer's plan.
	Limit int `json:"limit"`
	// Used is the count in the window. It can exceed the limit.
	Used int64 `json:"used"`
	// Remaining is what is left of the limit.
	Remaining int64 `json:"remaining"`
	// Reset is when Remaining next increases. It is zero for an unused sliding window.
	Reset time.Time `json:"reset,omitzero"`
}
