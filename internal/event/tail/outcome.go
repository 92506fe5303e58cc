package tail

// Outcome says how a request has ended: with success, or by whose fault. The zero value is undecided.
type Outcome uint8

// The outcomes.
const (
	Success       Outcome = iota + 1
	Client                // the client has sent a bad request, or has left
	Upstream              // the upstream has failed, or none was available
	ScriptFailure         // a module has failed, or has responded with a 5xx
	Policy                // a policy has rejected the request
	Gateway               // the gateway could not serve the request, for example without a secret
)

// String returns the name in logs and events.
func (o Outcome) String() string {
	return [...]string{"", "success", "client", "upstream", "script", "policy", "gateway"}[o]
}
