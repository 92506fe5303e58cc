// Package form bootstraps exactly one cluster from several new servers.
//
// The server with the lowest ID proposes a list of servers. Each of them durably promises to join no other cluster
// ([Pledge]). Once it has all promises, the proposer alone bootstraps the cluster. Start with [Bootstrapper.RunRound].
// A server provides the [Host] interface.
package form
