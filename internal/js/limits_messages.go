package js

// MessageBudget charges WebSocket messages, which are buffered outside of calls, to the budget of [Bodies]. It makes
// only partial reservations, so half of the budget always remains for calls.
type MessageBudget struct{ budget *budget }

// MessageBudget returns the budget for programs with the given limits.
func (e *Engine) MessageBudget(lim Limits) MessageBudget {
	return MessageBudget{budget: e.budgetFor(lim.withDefaults())}
}

// TryReserve reserves n bytes without waiting, and reports whether they were available.
func (m MessageBudget) TryReserve(n int64) bool {
	if !m.budget.addPartial(n) {
		return false
	}

	acquired := m.budget.bytes.TryAcquire(n)
	if !acquired {
		m.budget.partial.Add(-n)
	}
	return acquired
}

// Release returns n reserved bytes.
func (m MessageBudget) Release(n int64) {
	m.budget.partial.Add(-n)
	m.budget.bytes.Release(n)
}
