package ratelimit

import (
	"fmt"
	"strconv"
)

// What a budget can count.
const (
	Tokens = "tokens"
	Cost   = "cost"
)

// Million is the scale of a [Cost]. Counters, totals and JSON have it in millionths of the currency, as an integer.
const Million = 1_000_000

// FormatAmount returns an amount of requests, [Tokens] or [Cost] for a table. A cost is in units of the currency.
func FormatAmount[N int | int64](count string, n N) string {
	if count == Cost {
		return fmt.Sprintf("%d.%06d", n/Million, n%Million)
	}
	return strconv.FormatInt(int64(n), 10)
}
