package ratelimit

import (
	"math"
	"time"
)

// Rule says how much may pass in a window.
type Rule struct {
	limit, burst               uint64 // the burst is at most the limit
	partLength, refillInterval int64  // the length of a part of the window, and the time to refill one token
	calendar                   *Calendar
	isUnlimited                bool // if so, limit and burst are 0
}

// Bounds of rules.
const (
	MaxLimit = 1_000_000_000
	// MaxBudget is the largest limit of a calendar period whose counter only gets claims of the mode [ModeCharge].
	MaxBudget = min(50_000_000_000, math.MaxInt)
	MinWindow = time.Second
	MaxWindow = 31 * 24 * time.Hour
	// MinQuotaWindow is the shortest window whose counts survive a restart.
	MinQuotaWindow = time.Hour
)

// NewRule lets limit requests pass in any window, and if burst is not 0 at most that many of them at once. The
// limit and the window must be within the bounds.
func NewRule(limit, burst int, window time.Duration) Rule {
	if burst == 0 || burst > limit {
		burst = limit
	}
	return Rule{
		limit: uint64(limit), burst: uint64(burst), //nolint:gosec // not negative
		partLength:     (int64(window) + windowParts - 1) / windowParts,
		refillInterval: int64(window) / int64(limit),
	}
}

// WithoutLimit returns a rule that counts in the same window as r, but lets everything pass.
func (r Rule) WithoutLimit() Rule {
	// Counters divide by the refill interval, so it must not be 0.
	return Rule{partLength: r.partLength, refillInterval: 1, calendar: r.calendar, isUnlimited: true}
}

// IsUnlimited reports whether the rule lets everything pass.
func (r Rule) IsUnlimited() bool { return r.isUnlimited }

// Limit is how many requests may pass in a window. It is 0 for an unlimited rule.
func (r Rule) Limit() int { return int(r.limit) } //nolint:gosec // at most MaxBudget

// Claim asks for an amount of a limit.
type Claim struct {
	// Key names the counter. Claims with the same key must have the same window.
	Key Key
	// Also are counters whose counts are added to those of Key. They are not changed.
	Also []Key
	Rule Rule
	// Cost is the amount, from 1 to [MaxLimit].
	Cost int
	// Excess is by how many millionths the Cost of a [ModeCharge] was rounded up. The counter deducts it from later
	// charges, so that rounding errors do not add up.
	Excess uint32
	// Pool holds the counter, if its window is at least [MinQuotaWindow].
	Pool Pool
	Mode Mode
}

// Mode says whether a claim is counted.
type Mode uint8

// The modes.
const (
	ModeCount       Mode = iota // count the cost if it is within the limit
	ModePeek                    // only decide
	ModePeekCounted             // only decide, by the window alone, about a cost that an earlier claim has counted
	ModePeekBelow               // only decide, by the window alone, whether the count is below the limit
	ModeCharge                  // count the cost, also beyond the limit
)

// Never is the wait of a cost that exceeds the limit or the burst.
const Never = time.Duration(1<<63 - 1)

// Decision is the outcome of a claim.
type Decision struct {
	Pass bool
	// Used is the count in the window. It can exceed the limit.
	Used int64
	// Left is how much more may pass now. It is [math.MaxInt] for an unlimited rule.
	Left int
	// More is how long it takes until more than Left may pass, or until a rejected cost may.
	More time.Duration
	// Receipt is for [Limiter.Refund].
	Receipt Receipt
}

// Receipt records what a claim has counted. The zero value records nothing.
type Receipt struct {
	key           Key
	part, resetAt int64
	cost          uint32
}

// Cost returns the amount that was counted.
func (r Receipt) Cost() int64 { return int64(r.cost) }
