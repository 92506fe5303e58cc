package admission

import (
	"slices"
	"testing"
)

var statuses = []int{101, 200, 302, 304, 400, 401, 403, 429, 503}

func statusesWhere(holds func(status int) bool) []int {
	return slices.DeleteFunc(slices.Clone(statuses), func(status int) bool { return !holds(status) })
}

func TestVerdicts(t *testing.T) {
	deny := Route{NeedsGuard: true}
	for name, c := range map[string]struct {
		route         Route
		step          Step
		before, after Decision // a guard has accepted the request
	}{
		"open route": {
			Route{}, Step{NeedsAdmission: true, MayReachUpstream: true, Gated: true}, Run, Run,
		},
		"policy":           {deny, Step{GuardPending: true}, Run, Run},
		"cache":            {deny, Step{NeedsAdmission: true}, Skip, Run},
		"public cache":     {deny, Step{NeedsAdmission: true, Public: true}, Skip, Run},
		"directive":        {deny, Step{MayReachUpstream: true}, Deny, Run},
		"public directive": {deny, Step{MayReachUpstream: true, Public: true}, Run, Run},
		"module":           {deny, Step{Gated: true}, RunGated, Run},
		"between guards":   {Route{}, Step{Gated: true, GuardPending: true}, RunGated, RunGated},
		"no guard pending": {Route{}, Step{Gated: true, LaterStepIsGuard: true}, Run, Run},
	} {
		var s State
		got := []Decision{s.BeginStep(c.route, c.step)}
		s.Accept()
		got = append(got, s.BeginStep(c.route, c.step))
		s.BeginRoute()
		got = append(got, s.BeginStep(c.route, c.step))
		if want := []Decision{c.before, c.after, c.before}; !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestGatedStepSendsNoSuccessBeforeAdmission(t *testing.T) {
	route, failures := Route{NeedsGuard: true}, statuses[2:]
	for name, c := range map[string]struct {
		events func(*State)
		want   []int
	}{
		"at once":            {func(*State) {}, failures},
		"all guards skipped": {func(s *State) { s.EndSteps(route) }, failures},
		"second guard":       {func(s *State) { s.Accept(); s.BeginStep(route, Step{GuardPending: true}) }, failures},
		"accepted":           {func(s *State) { s.Accept(); s.EndSteps(route) }, statuses},
		"exempt success":     {func(s *State) { s.MaySend(Step{MayAlwaysRespond: true}, 200) }, statuses},
		"exempt failure":     {func(s *State) { s.MaySend(Step{MayAlwaysRespond: true}, 401) }, failures},
	} {
		var s State
		step := Step{Gated: true, GuardPending: true}
		s.BeginStep(route, step)
		c.events(&s)
		if got := statusesWhere(func(status int) bool { return s.MaySend(step, status) }); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v may be sent, want %v", name, got, c.want)
		}
	}
}

func TestWhichStatusesCountAsRefusals(t *testing.T) {
	failures, clientErrors, denials := statuses[2:], statuses[4:8], statuses[5:8]
	beforeGuard := func(s *State) { s.BeginStep(Route{}, Step{LaterStepIsGuard: true}) }
	for name, c := range map[string]struct {
		events            func(*State)
		responses, errors []int
	}{
		"upstream":       {func(s *State) { s.LeaveChain(); s.MarkChecksPassed() }, nil, denials},
		"module":         {func(s *State) { s.BeginHooks(false) }, denials, denials},
		"guard module":   {func(s *State) { s.BeginHooks(true) }, failures, failures},
		"policy":         {func(s *State) { s.BeginStep(Route{}, Step{Kind: Policy}) }, clientErrors, clientErrors},
		"budget":         {func(s *State) { beforeGuard(s); s.LeaveChain() }, clientErrors, clientErrors},
		"unknown guards": {(*State).MarkGuardsUnknown, failures, failures},
		"before a guard": {beforeGuard, nil, statuses},
		"denied":         {func(s *State) { s.BeginStep(Route{NeedsGuard: true}, Step{}) }, nil, statuses},
		"handler":        {func(s *State) { beforeGuard(s); s.BeginHandler() }, nil, denials},
		"reworded":       {func(s *State) { s.NoteIfRefusal(401, true) }, failures, failures},
	} {
		for isError, want := range map[bool][]int{false: c.responses, true: c.errors} {
			got := statusesWhere(func(status int) bool {
				var s State
				c.events(&s)
				return s.NoteIfRefusal(status, isError)
			})
			if !slices.Equal(got, want) {
				t.Errorf("%s, isError %t: %v are refusals, want %v", name, isError, got, want)
			}
		}
	}
}

func TestWhichStatusesMayReplaceARefusal(t *testing.T) {
	for refusal, want := range map[int][]int{401: {302, 400, 401, 403, 429}, 502: {302, 400, 401, 403, 429, 503}} {
		if got := statusesWhere(func(status int) bool { return MayReword(refusal, status) }); !slices.Equal(got, want) {
			t.Errorf("%d may become %v, want %v", refusal, got, want)
		}
	}
}
