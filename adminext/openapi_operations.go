package adminext

import (
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/schemas"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// schemaDescriber builds OpenAPI operations from the Go types of request and response bodies. Its methods InputSchemaOf
// and OutputSchemaOf return the schema of their argument's type, so d.OutputSchemaOf(0) is that of an integer.
type schemaDescriber struct{ *schemas.Set }

func jsonContent(schema object) object { return object{"application/json": object{"schema": schema}} }

func requiredBody(schema object) object {
	return object{"required": true, "content": jsonContent(schema)}
}

// requestBody returns the Request Body Object for the type of v. The body is optional unless it has required fields.
func (d schemaDescriber) requestBody(v any, required ...string) object {
	return object{"required": required != nil, "content": jsonContent(d.InputSchemaOf(v, nil, required...))}
}

// envelopeContent returns the content of a response whose [objectBody] holds a value with the schema data.
func (d schemaDescriber) envelopeContent(data object) object {
	return jsonContent(d.OutputSchemaWith(objectBody{}, object{"data": data}))
}

// listContent returns the content of a response whose [listBody] holds values with the schema item.
func (d schemaDescriber) listContent(item object) object {
	return jsonContent(d.OutputSchemaWith(listBody[any]{}, object{"data": schemas.Array(item)}))
}

// okResponses returns the OpenAPI responses of an endpoint that passes a value of data's type to [okReply].
func (d schemaDescriber) okResponses(data any) responses {
	return responses{200: d.envelopeContent(d.OutputSchemaOf(data))}
}

// batchSchema returns the JSON Schema of a request body that lists several changes, as for POST /dgate/api/v1/apply.
func (d schemaDescriber) batchSchema() object {
	var variants []object
	for _, kind := range resource.AllKinds {
		members := object{
			"kind":      object{"const": kind.Name},
			"put":       d.InputResource(kind),
			"delete":    d.OutputSchemaOf(map[string]string{}),
			"ifVersion": d.OutputSchemaOf(0),
			"project":   d.OutputSchemaOf(""),
			"adopt":     d.OutputSchemaOf(false),
		}
		if kind.Scope == resource.InCollection {
			members["increment"] = d.OutputSchemaOf(resource.Increment{})
		}
		variants = append(variants, schemas.Object(members, "kind"))
	}
	return schemas.Object(object{"operations": schemas.Array(object{"oneOf": variants})}, "operations")
}

// nodeOperations describes the endpoints that are not specific to a resource kind. The map is keyed by method and path.
// A "candidate" is a change under test in a rehearsal (a replay of live requests) or a canary.
func (d schemaDescriber) nodeOperations() map[string]operation {
	const canaryParams = "canary canaryBy step minRequests maxErrors max4xx maxLatency expect await " +
		"awaitUrl tokenHash hold strict ignore"
	const periodParams = "namespace since until "

	batchBody := requiredBody(d.Define("Batch", d.batchSchema))
	applied := d.okResponses(adminapi.Applied{})
	status := d.okResponses(Status{})
	report := d.okResponses(candidate.Report{})
	probeResponses := responses{
		200: jsonContent(d.OutputSchemaOf(health{})),
		503: jsonContent(schemas.AnyOf(d.OutputSchemaOf(health{}), d.OutputSchemaOf(errorBody{}))),
	}
	anyObject := jsonContent(schemas.AnyObject())
	binary := object{"application/octet-stream": object{}}
	backupBody := object{"required": true, "content": binary}
	quotas := responses{
		200: d.envelopeContent(schemas.Array(schemas.AnyOf(d.OutputSchemaOf(Quota{}), d.OutputSchemaOf(modelRow{})))),
	}
	periodUsage := d.okResponses([]ratelimit.PeriodUsage{})
	periodUsage[200]["text/csv"] = object{} // ?format=csv
	moduleTestSchema := d.InputSchemaOf(
		moduleTestRequest{},
		object{"module": d.InputResource(resource.MustKind("module"))},
		"module",
		"request",
	)

	// Each entry lists the fields of [operation] in order: ID, summary, space-separated parameter names, request body
	// (nil if there is none) and responses by status.
	all := map[string]operation{
		"GET /": {
			"getBanner",
			"Get a banner, or the console in a browser",
			"",
			nil,
			responses{200: {"text/plain": object{}}, 308: nil},
		},
		"GET /console/app.js": {
			"getConsoleScript", "Get the console's script", "", nil, responses{200: {"text/javascript": object{}}},
		},
		"GET /console/app.css": {
			"getConsoleStyles", "Get the console's stylesheet", "", nil, responses{200: {"text/css": object{}}},
		},
		"GET /schema/resources": {
			"getResourceSchema", "Get the JSON Schema of resource files", "", nil, responses{200: anyObject},
		},
		"GET /schema/openapi": {"getOpenAPI", "Get this description", "", nil, responses{200: anyObject}},
		"GET /healthz":        {"checkLiveness", "Check that the process runs", "", nil, probeResponses},
		"GET /health":         {"checkHealth", "Same as /healthz", "", nil, probeResponses},
		"GET /readyz":         {"checkReadiness", "Check that the node can accept changes", "", nil, probeResponses},
		"GET /readyz/traffic": {"checkTraffic", "Check that the node can serve traffic", "", nil, probeResponses},
		"GET /readyz/startup": {"checkStartup", "Check that the node has started", "", nil, probeResponses},
		"GET /access":         {"getAccess", "Get the caller's permissions", "", nil, d.okResponses(rights{})},
		"GET /metrics": {
			"getMetrics", "Get Prometheus metrics", "", nil, responses{200: {"text/plain": object{}}},
		},
		"GET /changelog": {
			"getChangelog",
			"Get the count and hash of all changes",
			"",
			nil,
			responses{200: jsonContent(d.OutputSchemaOf(changelogBody{}))},
		},

		"POST /api/v1/apply": {
			"apply",
			"Commit several changes atomically",
			"dryRun strict ignore",
			batchBody,
			applied,
		},
		"POST /api/v1/compare": {"compare", "Find the changes that would have an effect", "dryRun", batchBody, applied},
		"POST /api/v1/unlisted": {
			"listUnlisted", "Find what resource files no longer list", "",
			d.requestBody(adminapi.Listing{}, "listed"), applied,
		},
		"GET /api/v1/project": {
			"listProjects",
			"List the projects",
			"namespace",
			nil,
			d.okResponses([]projectSummary{}),
		},
		"POST /api/v1/import": {
			"importFile",
			"Import an OpenAPI, Kong or resource file",
			"dryRun strict ignore",
			d.requestBody(upload{}, "content"),
			d.okResponses(importResult{}),
		},
		"POST /api/v1/explain": {
			"explain",
			"Explain how a request is routed",
			"",
			d.requestBody(explain.Request{}, "method", "url"),
			d.okResponses(explain.Answer{}),
		},
		"GET /api/v1/module-status": {
			"listModuleStatuses",
			"List the modules in use, with their hooks, routes and failures on this node",
			"",
			nil,
			d.okResponses([]gateway.ModuleStatus{}),
		},
		"POST /api/v1/module-test": {
			"testModule",
			"Run an unsaved module",
			"",
			requiredBody(moduleTestSchema),
			d.okResponses(ModuleTestResult{}),
		},
		"GET /api/v1/audit": {"audit", "List routes and their guards", "namespace", nil, d.okResponses(audit.Report{})},
		"GET /api/v1/usage": {
			"listUsage",
			"List the usage of all consumers",
			"namespace period by shared partial format",
			nil,
			periodUsage,
		},
		"GET /api/v1/policy": {
			"listPolicies",
			"List the policies and their options",
			"",
			nil,
			responses{200: d.listContent(d.OutputSchemaOf(policyinfo.Policy{}))},
		},
		"GET /api/v1/schedule": {"listSchedules", "List scheduled jobs", "namespace", nil, d.okResponses([]Schedule{})},
		"POST /api/v1/schedule/run": {
			"runSchedule",
			"Run a scheduled job now",
			"",
			d.requestBody(runRequest{}, "module"),
			d.okResponses(struct{}{}),
		},

		"GET /api/v1/instances": {
			"listInstances", "List the lists of instances", "namespace", nil, d.okResponses([]adminapi.InstanceList{}),
		},
		"GET /api/v1/instances/{namespace}/{name}": {
			"getInstances", "Get a list of instances", "", nil, d.okResponses(adminapi.InstanceList{}),
		},
		"PUT /api/v1/instances/{namespace}/{name}": {
			"replaceInstances", "Replace a list of instances", "",
			d.requestBody(instancesReplacement{}, "addresses"), d.okResponses(adminapi.InstanceCounts{}),
		},
		"POST /api/v1/instances/{namespace}/{name}": {
			"editInstances",
			"Add and remove instances",
			"",
			d.requestBody(instancesEdit{}),
			d.okResponses(adminapi.InstanceCounts{}),
		},

		"GET /api/v1/service/{namespace}/{name}/health": {
			"getServiceHealth", "Get the health of the upstreams", "", nil, d.okResponses(ServiceHealth{}),
		},
		"GET /api/v1/domain/{namespace}/{name}/status": {
			"getDomainStatus", "Get the certificates on this node", "", nil, d.okResponses(DomainStatus{}),
		},
		"GET /api/v1/consumer/{namespace}/{name}/usage": {
			"getConsumerUsage", "Get a consumer's usage", "partial", nil, quotas,
		},
		"DELETE /api/v1/consumer/{namespace}/{name}/usage": {
			"resetConsumerUsage", "Clear a consumer's usage", "", nil, quotas,
		},

		"GET /candidates": {
			"listCandidates", "List the reports of all candidates", "", nil, d.okResponses([]candidate.Report{}),
		},
		"GET /candidate": {"getCandidate", "Get a candidate's report", "id namespace", nil, report},
		"PUT /candidate": {
			"startCandidate",
			"Start a rehearsal or a canary",
			"rehearse maxUndecided acceptUntested " + canaryParams,
			batchBody,
			report,
		},
		"DELETE /candidate": {"abortCandidate", "Abort a candidate", "id namespace testFailed", nil, report},
		"GET /candidate/diff": {
			"diffCandidate", "List a candidate's changes", "id namespace", nil, d.okResponses([]resource.Revision{}),
		},
		"POST /candidate/canary": {
			"continueCandidate", "Continue a candidate as a canary", "id namespace " + canaryParams, nil, report,
		},
		"POST /candidate/promote": {
			"promoteCandidate", "Promote a candidate", "id namespace strict ignore", nil, applied,
		},

		"GET /history": {
			"listHistory",
			"List transactions, newest first",
			"before limit author kind namespace name",
			nil,
			d.okResponses([]resource.Transaction{}),
		},
		"GET /history/{index}": {"getTransaction", "Get a transaction", "", nil, d.okResponses(resource.Transaction{})},
		"POST /history/{index}/revert": {
			"revert",
			"Undo a transaction",
			"credentials dryRun strict ignore",
			nil,
			applied,
		},
		"POST /history/rollback": {
			"rollback",
			"Restore an earlier version of a resource",
			"dryRun strict ignore",
			d.requestBody(rollbackBody{}, "kind", "key"),
			applied,
		},

		"GET /tail": {
			"tail",
			"Stream requests, one batch per line",
			"namespace route errors since",
			nil,
			responses{200: {"application/x-ndjson": object{"schema": d.OutputSchemaOf(tail.Batch{})}}},
		},
		"GET /stats": {
			"getStats",
			"Get traffic over time",
			periodParams + "route service step",
			nil,
			d.okResponses(traffic.Series{}),
		},
		"GET /stats/routes": {
			"rankRoutes",
			"Rank routes",
			periodParams + "sort limit",
			nil,
			d.okResponses(traffic.Ranking{}),
		},
		"GET /stats/services": {
			"rankServices", "Rank services", periodParams + "sort limit", nil, d.okResponses(traffic.Ranking{}),
		},
		"GET /stats/instances": {
			"rankInstances",
			"Rank the upstreams of services",
			periodParams + "service sort limit",
			nil,
			d.okResponses(traffic.Ranking{}),
		},
		"GET /stats/consumers": {
			"rankConsumers",
			"List the busiest consumers",
			periodParams + "route service",
			nil,
			d.okResponses(traffic.Consumers{}),
		},
		"GET /stats/keys": {
			"listKeyUses",
			"List when keys were last used",
			"namespace consumer key",
			nil,
			d.okResponses(traffic.KeyUses{}),
		},
		"GET /stats/failures": {
			"listFailures",
			"List failed requests",
			periodParams + "route service status consumer id limit",
			nil,
			d.okResponses(traffic.Failures{}),
		},
		"GET /stats/events": {
			"listEvents",
			"List events, and what is failing now",
			periodParams + "limit",
			nil,
			d.okResponses(traffic.Events{}),
		},
		"GET /stats/runs": {
			"listRuns",
			"List the last runs of scheduled modules",
			"namespace module limit",
			nil,
			d.okResponses(traffic.Runs{}),
		},
		"GET /stats/upstreams": {
			"listUpstreamAlerts", "List unhealthy upstreams", "namespace", nil, d.okResponses(traffic.Upstreams{}),
		},
		"GET /stats/certificates": {
			"listCertificateAlerts",
			"List expiring certificates",
			"namespace",
			nil,
			d.okResponses(traffic.Certificates{}),
		},
		"GET /stats/quotas": {
			"listQuotaAlerts",
			"List consumers near their quotas",
			"namespace limit",
			nil,
			d.okResponses(traffic.Quotas{}),
		},

		"GET /cluster/status": {"getStatus", "Get the status of the node and its cluster", "", nil, status},
		"GET /cluster/members": {
			"listMembers", "List the members", "", nil, responses{200: d.listContent(d.OutputSchemaOf(Member{}))},
		},
		"DELETE /cluster/members/{id}": {"deleteMember", "Remove a member", "force", nil, status},
		"POST /cluster/remove": {
			"removeMember", "Remove a member", "", d.requestBody(removeRequest{}, "id"), status,
		},
		"POST /cluster/join": {
			"joinCluster", "Join another cluster", "", d.requestBody(joinRequest{}, "addresses"), status,
		},
		"POST /cluster/leave": {"leaveCluster", "Remove this node", "", nil, status},
		"POST /cluster/transfer": {
			"transferLeadership", "Transfer leadership", "", d.requestBody(transferRequest{}), status,
		},
		"POST /cluster/recover": {
			"recoverCluster",
			"Become a single-node cluster after quorum loss",
			"",
			d.requestBody(recoverRequest{}, "yes"),
			status,
		},
		"POST /cluster/snapshot": {"takeSnapshot", "Take a Raft snapshot", "", nil, d.okResponses(snapshotResult{})},
		"POST /cluster/token":    {"getJoinToken", "Get a join token", "", nil, d.okResponses(joinToken{})},
		"GET /cluster/token": {
			"getJoinTokenLocally", "Get a join token on the node's machine", "", nil, d.okResponses(joinToken{}),
		},
		"POST /cluster/backup": {"getBackup", "Download a backup", "", nil, responses{200: binary}},
		"GET /cluster/backup": {
			"getBackupLocally", "Download a backup on the node's machine", "", nil, responses{200: binary},
		},
		"POST /cluster/restore": {"restore", "Replace all data with a backup", "credentials", backupBody, status},
		"POST /cluster/restore/keep-instances": {
			"restoreKeepingInstances", "The same as POST /cluster/restore", "credentials",
			backupBody, status,
		},
		"POST /cluster/restore/drop-unreadable": {
			"restoreDroppingUnreadable",
			"Restore a backup without what the node cannot decrypt",
			"dryRun credentials",
			backupBody,
			d.okResponses(adminapi.Dropped{}),
		},
		"POST /cluster/restore/preview": {
			"previewRestore", "Get the warnings of a restore", "credentials", backupBody,
			d.okResponses(struct{}{}),
		},
	}

	for name := range raftAdminCommands {
		results := responses{200: anyObject, 202: anyObject, 503: anyObject}
		all["GET /raftadmin/"+name] = operation{"getRaft" + name, name + legacySuffix, "", nil, results}
		all["POST /raftadmin/"+name] = operation{
			"postRaft" + name, name + legacySuffix, "", d.requestBody(raftRequest{}), results,
		}
	}
	return all
}

// legacySuffix ends the summaries of the endpoints that exist for compatibility.
const legacySuffix = ", as in the original DGate"

// The parameters of operations that read or change one resource. Lists of parameter names are separated by spaces.
// These begin with one, so that they can be appended to others.
const (
	readParams  = " references If-Match If-None-Match"
	writeParams = " If-Match If-None-Match strict ignore"
)

// kindAddressing holds the paths and parameters that select the resources of a kind.
type kindAddressing struct {
	base        string // the path without key fields
	fullPath    string // the path with all key fields
	shortPath   string // the path with only the last key field
	scopeParams string // the other key fields, as query parameters
	keyContent  object // the content of a request body that holds the key fields
}

// addressingOf derives the paths and parameters of a kind from its key fields.
func addressingOf(kind *resource.Kind) kindAddressing {
	fields := kind.KeyFields()
	last := len(fields) - 1
	base := "/api/v1/" + kind.Name
	return kindAddressing{
		base:        base,
		fullPath:    base + "/{" + strings.Join(fields, "}/{") + "}",
		shortPath:   base + "/{" + fields[last] + "}",
		scopeParams: strings.Join(fields[:last], " "),
		keyContent: jsonContent(object{
			"type":                 "object",
			"additionalProperties": true,
			"description":          "The resource's " + strings.Join(fields, ", ") + ".",
		}),
	}
}

// addKindOperations adds the OpenAPI operations for a resource kind to all, keyed by method and path.
func (d schemaDescriber) addKindOperations(all map[string]operation, kind *resource.Kind) {
	addr := addressingOf(kind)
	name := schemas.PascalCase(kind.Name)
	aKind := " a " + kind.Name

	body := requiredBody(d.InputResource(kind))
	oneResource := d.envelopeContent(d.StoredResource(kind))
	list := d.listContent(d.StoredResource(kind))
	deleted := responses{legacyQuirksOf(kind.Name).deletedStatus: nil}

	filters := addr.scopeParams
	if kind.Name == "key" {
		filters += " consumer"
	}
	if kind.Scope != resource.InCollection {
		filters += " references"
	}

	all["GET "+addr.base] = operation{
		id:         "list" + schemas.PascalCase(kind.Plural),
		summary:    "List " + kind.Plural,
		parameters: filters,
		responses:  responses{200: list},
	}
	all["PUT "+addr.base] = operation{
		id:         "put" + name + "ByBody",
		summary:    "Store" + aKind + legacySuffix,
		parameters: writeParams,
		request:    body,
		responses:  responses{201: list},
	}
	all["DELETE "+addr.base] = operation{
		id:         "delete" + name + "ByBody",
		summary:    "Delete" + aKind + legacySuffix,
		parameters: writeParams,
		request:    object{"required": true, "content": addr.keyContent},
		responses:  deleted,
	}
	all["GET "+addr.shortPath] = operation{
		id:         "get" + name + "ByQuery",
		summary:    "Get" + aKind + legacySuffix,
		parameters: addr.scopeParams + readParams,
		responses:  responses{200: oneResource, 304: nil},
	}
	all["DELETE "+addr.shortPath] = operation{
		id:         "delete" + name + "ByQuery",
		summary:    "Delete" + aKind + legacySuffix,
		parameters: addr.scopeParams + writeParams,
		responses:  deleted,
	}

	// If the key has only one field, the full and short paths are the same, so these entries replace the two above.
	all["GET "+addr.fullPath] = operation{
		id:         "get" + name,
		summary:    "Get" + aKind,
		parameters: readParams,
		responses:  responses{200: oneResource, 304: nil},
	}
	all["PUT "+addr.fullPath] = operation{
		id:         "put" + name,
		summary:    "Create or replace" + aKind,
		parameters: writeParams,
		request:    body,
		responses:  responses{200: oneResource, 201: oneResource},
	}
	all["DELETE "+addr.fullPath] = operation{
		id:         "delete" + name,
		summary:    "Delete" + aKind,
		parameters: writeParams,
		responses:  responses{204: nil},
	}

	if kind.Scope == resource.InCollection {
		d.addDocumentOperations(all, kind)
	}
}

// addDocumentOperations adds the operations that only documents, the resources in a collection, have. Some of them
// replace entries of [schemaDescriber.addKindOperations].
func (d schemaDescriber) addDocumentOperations(all map[string]operation, kind *resource.Kind) {
	addr := addressingOf(kind)
	aKind := " a " + kind.Name

	dataBody := requiredBody(object{"description": "The document's data."})
	oneResource := d.envelopeContent(d.StoredResource(kind))
	items := schemas.Array(d.StoredResource(kind))
	page := jsonContent(d.OutputSchemaWith(documentsBody{}, object{"data": items, "documents": items}))

	all["GET "+addr.base+"/{namespace}/{collection}"] = operation{
		id:         "listDocuments",
		summary:    "List documents in id order",
		parameters: "limit offset after prefix",
		responses:  responses{200: d.listContent(d.StoredResource(kind))},
	}
	all["GET "+addr.base] = operation{
		id:         "listDocumentsByQuery",
		summary:    "List public documents" + legacySuffix,
		parameters: addr.scopeParams + " limit offset after prefix",
		responses:  responses{200: page},
	}
	all["PUT "+addr.base] = operation{
		id:         "putDocumentByBody",
		summary:    "Store" + aKind + legacySuffix,
		parameters: writeParams,
		request:    requiredBody(d.InputResource(kind)),
		responses:  responses{201: oneResource},
	}
	all["DELETE "+addr.base] = operation{
		id:         "deleteDocuments",
		summary:    "Delete the document in the body, or else all of the collection",
		parameters: addr.scopeParams + writeParams,
		request:    object{"content": addr.keyContent},
		responses:  responses{legacyQuirksOf(kind.Name).deletedStatus: nil},
	}
	all["PUT "+addr.shortPath] = operation{
		id:         "putDocumentByQuery",
		summary:    "Store" + aKind + legacySuffix,
		parameters: addr.scopeParams + " expiresAt" + writeParams,
		request:    dataBody,
		responses:  responses{201: oneResource},
	}
	all["PUT "+addr.fullPath] = operation{
		id:         "putDocument",
		summary:    "Create or replace" + aKind,
		parameters: "expiresAt" + writeParams,
		request:    dataBody,
		responses:  responses{200: oneResource, 201: oneResource},
	}
}
