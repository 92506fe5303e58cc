package lint

// retiredRules are the names of warnings that no longer exist. Pipelines may still pass them to --ignore, which rejects
// an unknown name. When you delete a rule, add its name here.
var retiredRules = []Rule{
	"adopted-consumer",
	"any-audience",
	"changed-behavior",
	"dropped-exclamation-mark",
	"early-response",
	"forgeable-identity",
	"import-conflict",
	"import-keeps-edit",
	"import-leftover",
	"import-resets-consumer",
	"import-unknown-origin",
	"joined-directives",
	"lifted-suspension",
	"llm-no-failover",
	"llm-unknown-endpoint",
	"malformed-max-age",
	"misspelled-message-hook",
	"module-before-guard",
	"project-not-recorded",
	"public-client-secret",
	"revived-password",
	"split-affinity",
	"strict-guards-turned-off",
	"top-level-secret",
	"unguarded-host",
	"unscoped-token",
	"unused-message-hook",
	"upgrade-affects-route",
}
