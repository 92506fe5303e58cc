package candidate

// Rules2 is the value of the parameter rules that asks for the rules of the command deploy.
const Rules2 = 2

// UsesDeployRules reports whether the candidate is judged by the rules of the command deploy:
//
//   - A rehearsal compares decoded bodies, and counts the requests in its [Coverage].
//   - A canary judges the redirects of upstreams like rejections.
//   - An unattended canary allows for the failures that chance brings to some of many routes.
//   - Both count [Counts.Trials], and the attempts at upstreams decide whether an awaited change has been tried.
//
// The unattended canaries of format 7 have no [Record.Rules].
func (r *Record) UsesDeployRules() bool {
	return r.Unattended || r.Rules != 0 || len(r.Awaited) > 0
}
