package script

import (
	"slices"
	"strings"
	"sync/atomic"

	"go.uber.org/zap/zapcore"
)

// warnIfRestrictionReplaced arranges for a warning if header, which a hook has set, later replaces a restriction that
// the upstream sends in the same header. Hooks set it before there is a response, so their author may not know that
// some pages have their own. The runner warns at most once for each header.
func (rn *Runner) warnIfRestrictionReplaced(header string) {
	var (
		warned       *atomic.Bool
		describeLoss func(kept, dropped []string) string
	)
	switch header {
	case "Content-Security-Policy":
		warned = &rn.warnedOfCSP
		describeLoss = describeLostCSP
	case "Cache-Control":
		warned = &rn.warnedOfCaching
		describeLoss = describeLostCacheDirective
	default:
		return
	}

	// Wrap the callback that handles the other header, if there is one. kept are the values that the client gets, and
	// dropped are those of the upstream that it loses.
	previousCallback := rn.state.Decisions().OnHeaderReplaced
	rn.state.EditDecisions().OnHeaderReplaced = func(name string, kept, dropped []string) {
		if name != header {
			if previousCallback != nil {
				previousCallback(name, kept, dropped)
			}
			return
		}

		if warned.Load() {
			return
		}
		if loss := describeLoss(kept, dropped); loss != "" && warned.CompareAndSwap(false, true) {
			rn.warnOfLoss(loss)
		}
	}
}

func (rn *Runner) warnOfLoss(what string) {
	fix := "call ctx.response().headers.add"
	if rn.destination != nil { // the route's last module, where an added value replaces the upstream's too
		fix = "call ctx.upstream().headers.add in responseModifier"
	}
	message := "a hook's header has replaced the upstream's " + what + ": to send both, " + fix
	rn.logFailure(zapcore.WarnLevel, message, "", nil)
}

// describeLostCSP names the header if the client does not get one of the upstream's policies, and otherwise returns "".
func describeLostCSP(kept, dropped []string) string {
	if slices.ContainsFunc(dropped, func(policy string) bool { return !slices.Contains(kept, policy) }) {
		return "Content-Security-Policy"
	}
	return ""
}

// describeLostCacheDirective names the upstream's ban on storing the response, or returns "" if the kept values are as
// strict.
func describeLostCacheDirective(kept, dropped []string) string {
	for _, directive := range [...]string{"no-store", "private"} { // the stricter first
		if hasDirective(kept, directive) {
			break
		}
		if hasDirective(dropped, directive) {
			return "Cache-Control: " + directive
		}
	}
	return ""
}

func hasDirective(values []string, directive string) bool {
	for item := range strings.SplitSeq(strings.Join(values, ","), ",") {
		if name, _, _ := strings.Cut(item, "="); strings.EqualFold(strings.TrimSpace(name), directive) {
			return true
		}
	}
	return false
}
