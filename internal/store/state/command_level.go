package state

import (
	"encoding/json"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// FeatureLevel is the highest feature level that this release supports. The level increases whenever commands gain
// something that older releases cannot apply correctly. Each command declares the level that it needs, and this node
// stops applying the log at a command that needs more than FeatureLevel.
const FeatureLevel = 22

// level returns the [FeatureLevel] that a change type needs. A new type gets the next level, so that it is not
// proposed until all members understand it.
func (t changeType) level() int {
	switch t {
	case putResource, deleteResource, setClusterID, requireResource, replaceClusterID, restoreBackup:
		return 1
	case incrementResource:
		return LevelCounts
	}
	return FeatureLevel
}

const (
	// LevelAnew adds [Command.Anew], which makes resource versions jump ahead after a restore or a recovery.
	LevelAnew = 2
	// LevelUse adds resources with policies. Older versions would ignore the policies and leave routes unprotected.
	LevelUse = 3
	// LevelKeys adds consumers and their keys.
	LevelKeys = 4
	// LevelCounts adds document expiry and increments, on which older versions would diverge.
	LevelCounts = 5
	// LevelSchedules adds module schedules, which older versions would drop when they update a module.
	LevelSchedules = 6
	// LevelCandidates adds token resources, candidates (pending changes under test), and the change history with its
	// authors.
	LevelCandidates = 7
	// LevelAccess adds "strictPaths" and the auth policy. For the jwt and oidc policies, it adds "tenants", "ca" and
	// non-string values in "claims". It also adds option values that need conversion, such as a number given for a
	// string.
	LevelAccess = 8
	// LevelQuotas adds named rate limits and calendar periods. From this level on, a rate limit's counters do not
	// depend on its position in the list of policies.
	LevelQuotas = 9
	// LevelServices adds retryOn, totalTimeout, discovery, credential, clientCertificate, and mirroring to a service.
	LevelServices = 10
	// LevelRollouts adds canaries whose traffic grows in steps, candidates limited to one namespace, and [Listed]
	// records, which track the resources that resource files declare.
	LevelRollouts = 11
	// LevelRoutes adds the route fields "hosts", "when" and "rewrite", the namespace field "errors", and the validate
	// policy's options "content", "cookies", "path", "styles" and "openapi". It also adds path parameters in the Caddy
	// directives and conditions of steps, module steps in namespaces and services, and the extended schedule syntax.
	LevelRoutes = 12
	// LevelLLMTokens adds the llm policy, the rate limit option "count", and the jwt option "resource".
	LevelLLMTokens = 13
	// LevelDeny adds "denyByDefault", "public", "literalPaths", the "guard" field of steps, and repeat counts in
	// conditions.
	LevelDeny = 14
	// LevelFindings adds "strictAll" and "ignore" to candidates.
	LevelFindings = 15
	// LevelModuleLimits adds the "limits" of a module, which older versions would ignore.
	LevelModuleLimits = 15
	// LevelProjects adds the project of a resource, which older versions would drop when they update it.
	LevelProjects = 15
	// LevelByRequest adds "by", "maxLatency" and "acceptUntested" to candidates.
	LevelByRequest = 15
	// LevelRollback adds [Origin.Rollback].
	LevelRollback = 15
	// LevelSteps adds fetchUpstream in a step, which older versions would not run, "origin" in steps, and the "imports"
	// of a module.
	LevelSteps = 16
	// LevelSchemas adds [PendingSchema], [Op.Pending] and [Op.Revalidated], with which the schema of a collection
	// changes while it has documents.
	LevelSchemas = 16
	// LevelGuards adds "strictGuards", "public" in steps, and "join" in identity headers.
	LevelGuards = 16
	// LevelSplits adds the "split" of a route, the policies headers and redirect, and the "defaultCert" of a domain.
	LevelSplits = 16
	// LevelInstances adds [Instances], the "instances" of a service, and unix: URLs.
	LevelInstances = 16
	// LevelDeployments adds [Origin.Deployment], and "suspended" to consumers.
	LevelDeployments = 16
	// LevelConclusive adds "conclusive" to candidates. An older leader would promote them even if the result is
	// inconclusive.
	LevelConclusive = 16
	// LevelPorts adds the "ports" of a domain and the "subjectAltNames" of a service.
	LevelPorts = 16
	// LevelKeepInstances adds [Command.KeepInstances].
	LevelKeepInstances = 17
	// LevelUnattended adds "unattended" and "expected" to candidates, and the records of manual changes that files have
	// copied.
	LevelUnattended = 17
	// LevelDeclared adds the options with which users declare what the gateway cannot know: that a step fetches error
	// pages, that users share cached responses, that a logout revokes nothing, and that redirects are a route's own.
	LevelDeclared = 17
	// LevelPersons adds [Origin.Person], and the role "keys" of tokens.
	LevelPersons = 17
	// LevelForeignRedirects adds "foreignRedirects" to routes.
	LevelForeignRedirects = 18
	// LevelRepeatCounts adds repeat counts in the regular expressions of caddy steps.
	LevelRepeatCounts = 18
	// LevelRules adds "rules" and "awaited" to candidates, and "guard": "never" to steps.
	LevelRules = 18
	// LevelTiers adds "tiers" to the prices of the llm policy.
	LevelTiers = 18
	// LevelGatewayErrors adds the rate limit option "skip_gateway_errors".
	LevelGatewayErrors = 18
	// LevelConcurrency adds the concurrency policy.
	LevelConcurrency = 18
	// LevelLogins adds the oidc options "token_headers", "internal_url" and "cookie_domain", and "close_on_expiry" to
	// jwt, oidc and authenticate.
	LevelLogins = 19
	// LevelAttempts adds candidates that are judged by their attempts at upstreams.
	LevelAttempts = 19
	// LevelWebSocket adds the websocket policy.
	LevelWebSocket = 19
	// LevelGRPC adds the grpc-web policy, and gRPC health checks.
	LevelGRPC = 19
	// LevelClientCertificates adds "clientCA" and "clientAuth" to domains.
	LevelClientCertificates = 19
	// LevelSessions adds the oidc options "cookie_secret", "renew_after", "max_session" and "send_issuer_host".
	LevelSessions = 20
	// LevelCanaryToken adds "tokenHash" and "holdUntil" to candidates, and canaries with a share of 0.
	LevelCanaryToken = 20
	// LevelRevocation adds "clientCRL" to domains.
	LevelRevocation = 20
	// LevelDiscoveryMaxAge adds "discoveryMaxAge" to services.
	LevelDiscoveryMaxAge = 20
	// LevelTolerantCRL adds revocation lists whose issuer is encoded differently than the subject of their CA.
	LevelTolerantCRL = 21
	// LevelBasicAuth adds the basic-auth policy.
	LevelBasicAuth = 20
	// LevelHTTP2Window adds "http2Window" to services.
	LevelHTTP2Window = 21
	// LevelCacheMaxWait adds "max_wait" to the cache policy.
	LevelCacheMaxWait = 21
	// LevelSecretInBody adds "secret_in_body" to the oidc policy.
	LevelSecretInBody = 21
)

// levelOfData returns the feature level that a resource needs, given its stored data. It is 1 for internal kinds that
// every release understands.
func levelOfData(key resource.Key, data []byte) int {
	switch {
	case key.Kind == Candidate && key.Namespace != "": // older nodes do not support a candidate per namespace
		return max(LevelRollouts, levelOfCandidate(data))
	case key.Kind == Candidate:
		return levelOfCandidate(data)
	case key.Kind == Listed:
		return LevelRollouts
	case key.Kind == Instances:
		return LevelInstances
	case key.Kind == PendingSchema:
		return LevelSchemas
	}

	if k, ok := resource.KindByName(key.Kind); ok {
		return k.LevelOf(data)
	}
	return 1
}

// levelOfCandidate returns the feature level that a [Candidate] resource needs. data embeds the pending change as an
// encoded command. That command's level counts too, because every node must decode it to serve canary traffic.
func levelOfCandidate(data []byte) int {
	var record candidate.Record
	if json.Unmarshal(data, &record) != nil {
		return LevelCandidates
	}
	cmd, err := Decode(record.Command)
	if err != nil || record.Aborted != "" { // an undecodable or aborted candidate is never served
		return LevelCandidates
	}

	// The cases go from the newest feature to the oldest, so the first match is the highest level. The comments of the
	// levels name the fields that each has added.
	level := LevelCandidates
	switch {
	case record.TokenHash != "" || !record.HoldUntil.IsZero():
		level = LevelCanaryToken
	case record.AwaitedURLs != nil:
		level = LevelAttempts
	case record.Rules != 0 || record.Awaited != nil:
		level = LevelRules
	case record.Unattended || record.Expected != nil:
		level = LevelUnattended
	case record.Conclusive:
		level = LevelConclusive
	case record.By == candidate.ByRequest || record.MaxLatency != 0 || record.AcceptUntested != nil:
		level = LevelByRequest
	case record.Schedule != nil && record.Ignore != nil:
		// An older leader would drop these when it advances the canary, and judge the promotion by other warnings.
		level = LevelFindings
	case record.Max4xx != nil || (record.Strict && record.Schedule != nil):
		// An older leader would promote without these checks.
		level = LevelDeny
	case record.Schedule != nil || record.Seed != "":
		level = LevelRollouts
	}
	return max(level, levelOf(cmd.changes))
}

// levelOfExpiry returns the level that a resource's expiry needs.
func levelOfExpiry(expires int64) int {
	if expires != 0 {
		return LevelCounts
	}
	return 1
}

// levelOfValidation returns the level that [Op.Revalidated] and [Op.Pending] need.
func levelOfValidation(revalidated bool, pending Pending) int {
	if revalidated || pending != (Pending{}) {
		return LevelSchemas
	}
	return 1
}

// levelOf returns the highest level that any of the changes needs.
func levelOf(changes []change) int {
	level := 1
	for _, c := range changes {
		level = max(level, c.typ.level(), levelOfData(c.key, c.data), levelOfExpiry(c.expires))
		level = max(level, levelOfValidation(c.revalidated, c.pending))
	}
	return level
}

// requiredFeatureLevel returns the feature level that the command needs with the given changes, including the level of
// its own options and of its origin.
func (c *Command) requiredFeatureLevel(changes []change) int {
	level := levelOf(changes)
	if c.KeepInstances {
		level = max(level, LevelKeepInstances)
	}
	if c.Anew {
		level = max(level, LevelAnew)
	}

	origin := c.Origin
	if origin == nil {
		return level
	}

	// Origins are recorded in the history, which came with LevelCandidates.
	level = max(level, LevelCandidates)
	if origin.Canary.ID != "" {
		level = max(level, LevelRollouts)
	}
	if origin.Rollback {
		level = max(level, LevelRollback)
	}
	if origin.Deployment {
		level = max(level, LevelDeployments)
	}
	if origin.Person != "" {
		level = max(level, LevelPersons)
	}
	return level
}

// Level is the [FeatureLevel] that all members must have before the command can be proposed.
func (c *Command) Level() int {
	// Pass nil to get only the level of c's own fields. The code below covers the changes, even for a decoded
	// command, because Decode copies c.changes into c.Ops, c.Restore and c.ClusterID.
	level := c.requiredFeatureLevel(nil)
	for _, op := range c.Ops {
		level = max(level, op.changeType().level(), levelOfData(op.Key, op.Data), levelOfExpiry(expiryOf(op.Expires)))
		level = max(level, op.Level, levelOfValidation(op.Revalidated, op.Pending))
	}

	switch {
	case c.Restore != nil:
		level = max(level, restoreBackup.level())
	case c.ClusterID != "" && c.ReplaceID:
		level = max(level, replaceClusterID.level())
	case c.ClusterID != "":
		level = max(level, setClusterID.level())
	}
	return level
}

// EnabledFeatureLevel returns the feature level that the cluster has enabled, which all members support. It reads this
// node's copy of the setting, which may lag behind the leader's.
func (db *DB) EnabledFeatureLevel() int {
	level := 1
	_ = db.View(func(r *Reader) (err error) { // a closed database reports level 1
		level, err = enabledLevel(r.tx)
		return err
	})
	return level
}
