package ratelimit

// A total is what a consumer has used in a period, for usage reports. Formats 3 and 4 have no totals, so their
// counts are copied ("carried") from the counters of limits. Like totals, those counters have a separate part for each
// start of a node. Any node can therefore copy the parts of older nodes, as often as it likes.

// The ID of a process that keeps totals begins with keepsTotalsMark. Counts are relayed and saved under the ID of the
// process that counted them, so the mark reaches wherever they do. Without it, this release and 0.11.0 would copy a
// process's counts to the totals a second time, and bill them twice.
const (
	keepsTotalsMark = 0xb111e
	randomIDBits    = 44
)

func keepsTotals(node uint64) bool { return node>>randomIDBits == keepsTotalsMark }

// CarryIfDue runs carry if counts of an older release have arrived since the last run. It waits for a run in progress.
func (l *Limiter) CarryIfDue(carry func()) {
	l.totals.carrying.Lock()
	defer l.totals.carrying.Unlock()
	if l.totals.carryDue.Swap(false) {
		carry()
	}
}

// CarryQuota copies what older releases have counted for a quota's key to the total of an entry.
func (l *Limiter) CarryQuota(e Entry, p Period, key Key) {
	l.carry(e, p, key, func(n int64) Amounts { return Amounts{Used: n} })
}

// CarryModel copies the tokens that older releases have counted for a consumer's model to its total.
func (l *Limiter) CarryModel(e Entry, month Period) {
	key := func(kind string) Key { return usageKey(e.Namespace, e.Consumer, e.Model, kind) }
	l.carry(e, month, key("input"), func(n int64) Amounts { return Amounts{Input: n} })
	l.carry(e, month, key("cached"), func(n int64) Amounts { return Amounts{Cached: n} })
	l.carry(e, month, key("output"), func(n int64) Amounts { return Amounts{Output: n} })
}

// carry copies the counts of older nodes from the counter of key to the total of e. There, each node's count becomes a
// [totalPart]: that node's share of the total, unlike the parts of a counter, which are slices of time. amounts says
// what a count stands for.
func (l *Limiter) carry(e Entry, p Period, key Key, amounts func(count int64) Amounts) {
	key = key.withDate(p.endDate)
	s := l.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.counters[key]
	if c == nil {
		return
	}

	dst := totalKey{namespace: e.Namespace, Account: e.Account, Item: e.Item, date: p.endDate}
	// The latest [terms] of a part win. These have no time, so any that the part gets elsewhere replace them.
	partTerms := terms{allowance: &allowance{plan: e.Plan, limit: e.Limit, calendar: e.Calendar}}
	for _, other := range c.others {
		if !keepsTotals(other.node) && other.sum > 0 {
			// After a reset, the node counts from zero again, so it needs another part.
			partID := other.node ^ uint64(c.resetAt)
			l.totals.merge(dst, totalPart{id: partID, terms: partTerms, Amounts: amounts(int64(other.sum))})
		}
	}
}
