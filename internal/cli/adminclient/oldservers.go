package adminclient

import (
	"cmp"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// The CLI must work with older servers, which say some things only in their messages. The functions in this file search
// those messages. Their texts are those of released versions, so they must not follow a rewording in the server.

// causeFromMessage derives the cause of an error from its message. Servers up to 0.7.0 do not send the field cause.
func causeFromMessage(code resource.Code, message string) resource.Cause {
	if code == resource.Conflict && strings.Contains(message, "another candidate") {
		return resource.CandidateActive
	}
	return ""
}

// causesFromReason derives the causes in a canary's report from its reason. Servers up to 0.7.0 do not send the field
// causes.
func causesFromReason(r *candidate.Report) []candidate.Cause {
	var causes []candidate.Cause
	if strings.HasPrefix(r.Reason, "inconclusive: ") {
		causes = append(causes, candidate.CauseInconclusive)
	}
	if strings.Contains(cmp.Or(r.Reason, r.Waiting), "got a 4xx status") {
		causes = append(causes, candidate.CauseRejections)
	}
	return causes
}

// IsSkippedCredentialWarning recognizes the warning about a revert by a server up to 0.4.0, which always keeps
// credentials. Such a server does not name the rule of a warning.
func IsSkippedCredentialWarning(f lint.Finding) bool {
	return strings.Contains(f.Message, "revert does not restore secrets")
}
