package kong

// fieldClass says what the conversion does with a field of Kong's schema.
type fieldClass int

const (
	// equivalent fields have a converter, which reports the values that it cannot express.
	equivalent fieldClass = iota
	// noEffect fields do not change what a client or an upstream gets here.
	noEffect
	// omitted fields are not converted.
	omitted
	// blocking is like omitted, for a field that concerns access or privacy. The affected routes respond with 501.
	blocking
)

// fieldRow classifies the fields in names, which are separated by spaces. A dot leads into a nested record. A name may
// be followed by = and the values that need no conversion, such as Kong's default. Those are separated by |, and are in
// the form of [converter.canonicalValue]. advice is appended to the finding for such a field.
type fieldRow struct {
	class  fieldClass
	names  string
	advice string
}

// metadataFields are the fields that every entity can have.
const metadataFields = "id tags created_at updated_at ws_id _comment _ignore"

// These are parts of the names in kongFields. Each begins with the space that separates names.
const (
	activePrefix  = " healthchecks.active."
	passivePrefix = " healthchecks.passive."
	principals    = " principals.directory principals.error_on_miss"
)

// kongFields has the schemas of Kong Gateway 3.4 to 3.15, with older names and decK's additions, by the kind of entity.
// A field that is not listed counts as blocking.
var kongFields = map[string][]fieldRow{
	"service": {
		{
			equivalent,
			"name enabled url protocol host port path retries connect_timeout read_timeout write_timeout tls_verify client_certificate routes plugins",
			"",
		},
		{blocking, "ca_certificates tls_sans tls_verify_depth", "set proxy.transport.tls"},
		{blocking, "filter_chains", ""},
	},
	"route": {
		{
			equivalent,
			"name service protocols methods hosts paths headers snis expression priority regex_priority strip_path path_handling " +
				"preserve_host https_redirect_status_code plugins",
			"",
		},
		{noEffect, "request_buffering response_buffering", ""},
		{blocking, "sources destinations filter_chains", ""},
	},
	"upstream": {
		{
			equivalent,
			"name targets algorithm hash_on hash_on_header hash_on_query_arg sticky_sessions_cookie host_header" +
				activePrefix + "type" + activePrefix + "http_path" + activePrefix + "timeout" + activePrefix + "healthy.interval" + activePrefix +
				"healthy.successes" +
				activePrefix + "unhealthy.interval" + activePrefix + "unhealthy.http_failures" + activePrefix + "unhealthy.tcp_failures" +
				activePrefix + "unhealthy.timeouts", "",
		},
		// Most of these only refine a setting that is reported.
		{
			noEffect,
			"slots hash_on_cookie hash_on_cookie_path hash_on_uri_capture hash_fallback_header hash_fallback_query_arg hash_fallback_uri_capture" +
				activePrefix + "concurrency" + passivePrefix + "type" + passivePrefix + "healthy.http_statuses" + passivePrefix +
				"healthy.successes" + passivePrefix + "unhealthy.http_statuses",
			"",
		},
		{omitted, "hash_fallback=none sticky_sessions_cookie_path=/ healthchecks.threshold=0", ""},
		{omitted, "client_certificate", "set clientCertificate"},
		{omitted, "use_srv_name=false", "set discovery to srv"},
		{
			omitted,
			activePrefix + "headers" + activePrefix + "https_sni" + activePrefix + "https_verify_certificate=true" + activePrefix +
				"healthy.http_statuses=200,302|200" +
				activePrefix + "unhealthy.http_statuses=404,429,500,501,502,503,504,505",
			noActiveChecks,
		},
		{
			omitted,
			passivePrefix + "unhealthy.http_failures=0" + passivePrefix + "unhealthy.tcp_failures=0" + passivePrefix +
				"unhealthy.timeouts=0",
			"passive checks count failures in a period here, not in a row; unreachable upstreams are skipped without them",
		},
	},
	"target": {
		{equivalent, "upstream target weight", ""},
		{omitted, "failover=false", "the target is left out"},
	},
	"consumer": {
		{equivalent, "username custom_id plugins acls keyauth_credentials jwt_secrets basicauth_credentials", ""},
		// Only plugins and options that close their routes use the last four.
		{noEffect, "type username_lower groups hmacauth_credentials oauth2_credentials mtls_auth_credentials", ""},
	},
	aclList:   {{equivalent, "consumer group", ""}},
	basicList: {{equivalent, "consumer username password", ""}},
	jwtList:   {{equivalent, "consumer key algorithm secret rsa_public_key", ""}},
	keyList: {
		{equivalent, "consumer key", ""},
		{omitted, "ttl=0", "the key is left out, so create it with expiresAt"},
	},
	"certificate": {
		{equivalent, "cert key", ""},
		{omitted, "cert_alt key_alt", ""},
		{omitted, "snis", serverCertificates},
	},
	"plugin": {
		{equivalent, "name enabled config _config route service consumer protocols", ""},
		{noEffect, "instance_name run_on", ""},
		{blocking, "condition partials ordering consumer_group", ""},
	},

	"plugin key-auth": {
		{equivalent, "key_names key_in_header key_in_query hide_credentials anonymous run_on_preflight", ""},
		{noEffect, principals, ""},
		{omitted, "key_in_body=false", "a request with its key in the body gets 401"},
		{omitted, "realm", ""},
		{blocking, "identity_realms=scope:cp principals.enabled=false", ""},
	},
	"plugin jwt": {
		{equivalent, "key_claim_name secret_is_base64 claims_to_verify cookie_names anonymous run_on_preflight", ""},
		{omitted, "header_names=authorization uri_param_names=jwt", "tokens are read from Authorization"},
		{omitted, "realm", ""},
		{blocking, "maximum_expiration=0", ""},
	},
	"plugin basic-auth": {
		{equivalent, "hide_credentials anonymous realm", ""},
		{noEffect, "brute_force_protection.redis" + principals, ""},
		{blocking, "brute_force_protection.strategy=false principals.enabled=false", ""}, // the default strategy is off
	},
	"plugin acl": {
		{equivalent, "allow deny whitelist blacklist hide_groups_header", ""},
		{noEffect, "always_use_authenticated_groups", ""}, // only plugins that close the route set such groups
		{blocking, "include_consumer_groups=false", ""},
	},
	"plugin ip-restriction": {
		{equivalent, "allow deny whitelist blacklist", ""},
		{omitted, "status=403 message", "rejected clients get the standard 403"},
	},
	"plugin rate-limiting": {
		{equivalent, "second minute hour day month limit_by header_name", ""},
		{
			noEffect,
			"path policy fault_tolerant sync_rate redis redis_host redis_port redis_username redis_password redis_database redis_timeout " +
				"redis_ssl redis_ssl_verify redis_server_name",
			"",
		},
		{omitted, "year hide_client_headers=false", ""},
		{omitted, "error_code=429 error_message=api+rate+limit+exceeded", "rejected requests get the standard 429"},
	},
	"plugin cors": {
		{equivalent, "origins methods headers exposed_headers credentials max_age", ""},
		{omitted, "private_network=false allow_origin_absent=true", ""},
		{omitted, "preflight_continue=false", "the gateway responds to preflights"},
	},
	"plugin proxy-cache": {
		{equivalent, "cache_ttl cache_control content_type response_code", ""},
		{noEffect, "strategy memory.dictionary_name storage_ttl", ""},
		{
			omitted,
			"request_method=get,head|get vary_headers vary_query_params ignore_uri_case=false response_headers.age=true " +
				"response_headers.X-Cache-Status=true|false response_headers.X-Cache-Key=true|false",
			nothingCached,
		},
	},
	"plugin request-transformer": {
		{
			equivalent,
			"http_method replace.uri remove.headers rename.headers replace.headers add.headers append.headers " +
				"remove.querystring rename.querystring replace.querystring add.querystring append.querystring", "",
		},
		{omitted, "add.body append.body", ""},
		{blocking, "remove.body rename.body replace.body", ""},
	},
	"plugin response-transformer": {
		{equivalent, "remove.headers replace.headers add.headers append.headers", ""},
		{noEffect, "replace.json_types add.json_types append.json_types", ""},
		{omitted, "rename.headers", "the headers are removed"},
		{omitted, "add.json append.json", ""},
		{blocking, "remove.json rename.json replace.json", ""},
	},
	"plugin correlation-id": {
		{equivalent, "header_name echo_downstream", ""},
		{omitted, "generator=uuid#counter|uuid", "every ID is a UUID"},
	},
	"plugin request-size-limiting": {
		{equivalent, "allowed_payload_size size_unit", ""},
		{omitted, "require_content_length=false", "the limit also applies without Content-Length"},
	},
	"plugin request-termination": {
		{equivalent, "status_code message body content_type trigger", ""},
		{omitted, "echo=false", ""},
	},
	"plugin redirect": {{equivalent, "location status_code keep_incoming_path", ""}},
}

const (
	noActiveChecks     = "there are no active checks until you add proxy.health_checks.active"
	nothingCached      = "nothing is cached until you add the policy cache"
	serverCertificates = "Caddy obtains certificates for a site or domain, or a domain takes cert and key"
)

// topLevelFields lists the fields of a file. Those after plugins have no effect of their own: only settings that the
// import reports refer to them.
const topLevelFields = "_format_version _transform _info _plugin_configs services routes upstreams targets certificates snis consumers " +
	"consumer_groups filter_chains acls keyauth_credentials jwt_secrets basicauth_credentials plugins " +
	"_comment _ignore _workspace _konnect vaults parameters licenses workspaces ca_certificates rbac_roles keys key_sets partials " +
	"custom_entities service_packages hmacauth_credentials oauth2_credentials mtls_auth_credentials"
