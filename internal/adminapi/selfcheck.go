package adminapi

import (
	"fmt"
	"slices"
	"strings"
)

// The parts of a node's self-check.
const (
	CheckSecrets  = "secrets"
	CheckModules  = "modules"
	CheckPolicies = "policies"
	CheckRoutes   = "routes"
	CheckLeader   = "leader"
	// CheckJoin only warns. The node works until it loses its disk, so no probe or rolling restart fails.
	CheckJoin = "join"
)

// Checks lists the parts of the self-check that can fail.
var Checks = []string{CheckSecrets, CheckModules, CheckPolicies, CheckRoutes, CheckLeader}

// ProblemWithoutJoin is the warning of [CheckJoin].
const ProblemWithoutJoin = "its cluster block has no join, so it would start an empty cluster if it lost its data: " +
	"list all nodes in join, and reload"

// Degraded is the status of a readiness probe that passes despite faults, because no other node is healthier.
const Degraded = "degraded"

// Fault is a finding of a node's self-check.
type Fault struct {
	// Check is one of [Checks], or [CheckJoin].
	Check string `json:"check"`
	// Error names the resource and the cause.
	Error string `json:"error"`
}

// Faults is the result of a self-check, in the order of [Checks].
type Faults []Fault

// FailedChecks returns the names of the checks that have failed. [CheckJoin] only warns, and is left out.
func (faults Faults) FailedChecks() (names []string) {
	for _, f := range faults {
		if f.Check != CheckJoin {
			names = append(names, f.Check)
		}
	}
	return slices.Compact(names)
}

// DescribeFailedChecks describes failed checks without naming resources, because probes need no token.
func DescribeFailedChecks(checks []string) string {
	return fmt.Sprintf("the self-check fails (%s)", strings.Join(checks, ", "))
}
