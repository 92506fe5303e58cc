package lint

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Strictness says which findings fail a change.
type Strictness int

// The values of --strict.
const (
	Lenient   Strictness = iota // none
	Strict                      // those that did in 0.4.0, so that a new rule breaks no pipeline
	StrictAll                   // all
)

// ParseStrictness reads the value of the query parameter strict.
func ParseStrictness(value string) (Strictness, error) {
	switch value {
	case "", "false":
		return Lenient, nil
	case "true":
		return Strict, nil
	case "all":
		return StrictAll, nil
	}
	return Lenient, fmt.Errorf("must be all, true or false, not %q", value)
}

// Options say which findings fail a change, and which the user accepts.
type Options struct {
	Strictness Strictness
	// Ignore lists the findings that the user accepts, each in a form that [CheckIgnore] allows.
	Ignore []string
}

// CheckIgnore returns an error unless entry is valid in [Options.Ignore]: RULE, RULE:KIND/NAME or
// RULE:KIND/NAMESPACE/NAME.
func CheckIgnore(entry string) error {
	if strings.Contains(entry, ",") {
		return fmt.Errorf("%q is a list; name one rule at a time", entry)
	}

	name, target, hasTarget := strings.Cut(entry, ":")
	if !canBeIgnored(Rule(name)) {
		return unknownRuleError(name)
	}

	kindName, path, _ := strings.Cut(target, "/")
	kind, ok := resource.KindByName(kindName)
	namesResource := ok && kind.Name == kindName && path != "" // not a plural or an alias
	if hasTarget && !namesResource {
		return fmt.Errorf(
			"%q is not a resource; write it like %s:route/orders or %[2]s:route/shop/orders", target, name,
		)
	}
	return nil
}

// canBeIgnored reports whether a name is that of a rule, of a plugin's rule, or of a retired one.
func canBeIgnored(name Rule) bool {
	_, isDefined := docsByRule[name]
	return isDefined || strings.HasPrefix(string(name), pluginRulePrefix) || slices.Contains(retiredRules, name)
}

// unknownRuleError returns the error for a name that is not a rule. It suggests a similar one, if there is any.
func unknownRuleError(name string) error {
	var names []string
	for _, doc := range Docs() {
		names = append(names, string(doc.Rule))
	}
	if near := resource.ClosestMatch(name, names); near != "" {
		return fmt.Errorf("%q is not a rule; did you mean %s?", name, near) //nolint:staticcheck // it is a question
	}
	return fmt.Errorf("%q is not a rule of this release; a warning ends with the name of its rule", name)
}

// Accepts reports whether the user has accepted a finding. An entry that names a resource without a namespace covers
// the resources of that name in all namespaces, because messages do not show the namespace.
func (o Options) Accepts(f Finding) bool {
	return slices.ContainsFunc(o.Ignore, func(entry string) bool {
		rule, target, hasTarget := strings.Cut(entry, ":")
		if Rule(rule) != f.Rule {
			return false
		}
		return !hasTarget || target == f.Resource.String() || target == f.Resource.Kind+"/"+f.Resource.Name
	})
}

// WithoutAccepted returns the findings that the user has not accepted.
func (o Options) WithoutAccepted(findings Findings) Findings {
	return slices.DeleteFunc(slices.Clone(findings), o.Accepts)
}

// Fails reports whether a finding fails a change.
func (o Options) Fails(f Finding) bool {
	covered := o.Strictness == StrictAll || (o.Strictness == Strict && f.Rule.FailsStrict())
	return covered && !o.Accepts(f)
}

// FailingFindings returns the findings that fail a change.
func (o Options) FailingFindings(findings Findings) Findings {
	return slices.DeleteFunc(slices.Clone(findings), func(f Finding) bool { return !o.Fails(f) })
}

// FailsStrict reports whether the rule fails --strict, and not only --strict=all. In 0.4.0, that included all warnings
// of plugins. A finding without a rule comes from a server of that release or an earlier one.
func (r Rule) FailsStrict() bool {
	return r == "" || strings.HasPrefix(string(r), pluginRulePrefix) || slices.Contains(strictRules, r)
}

// IsNew reports whether the rule is newer than 0.4.0.
func (r Rule) IsNew() bool { return !r.FailsStrict() && !slices.Contains(toleratedRules, r) }

// toleratedRules had warnings in 0.4.0, but did not fail --strict. Like strictRules, the list is final.
var toleratedRules = []Rule{
	RehearsedOwnFiles, FileEditSkipped, FileNotChecked, EmptyBackup, UnreadableBackup,
	RevivedCredential,
	IneffectiveFlag, ExportTooLarge, IncompleteReport, RepeatedOption,
}

// strictRules failed --strict in 0.4.0. The list is final: one more rule would break the pipelines of users.
var strictRules = []Rule{
	anyAudience, unusableIssuer, unusedKey, unroutedPath, ineffectiveScope, brokenLogout, publicClientSecret,
	claimValue, claimHeader,
	DefinedInFile, StaleRehearsal, CanaryNewCollection, CanaryStillRunning, CredentialNotReverted, NothingToUndo,
	unknownPlaceholder, deadComparison, conditionTooEarly, encodedInput, listAsString,
	corsWildcard,
	GuessableCredential, MissingSecret, UnusableSecret, alreadyExpired,
	HostSyntax, HostInOtherNamespace, FirstDomain, CertificateDates, NoCertificate,
	GuardRemoved, GuardWeakened, GuardBypass, GuardDetour, DenyTurnedOff, DeniedByDefault, ExposureUnchecked,
	DroppedHeaderOption,
	OpenAPIUnchecked, OpenAPIIgnored, OpenAPISecurity, OpenAPIServer, KongDiffers, KongOmitted, KongBlocked,
	ImportConflict, ImportKeepsEdit, ImportLeftover, ImportChangesAccess, ImportResetsConsumer, ImportKeepsRevocation,
	UnknownParameter, NothingPruned, NoFileMatches, EnvFileSyntax, unknownField,
	constantLimitKey, unstableLimitKey, misspelledPlan,
	llmUnknownEndpoint, llmNoFailover,
	AmbiguousHook, UndefinedGlobal, RegexpSyntax, WorkersDifference, TopLevelWork, noHooks, hookNotCalled,
	OptionUnit, EmptyOption, UnexpandedVariable, literalValue, addressRange,
	allowedButDenied, redirectMatcher,
	noTarget, pathSyntax, unknownMethod, rewriteSyntax, missingParameter, shadowedParameter,
	ignoredKeyword, bodyWithoutSchema,
	urlSyntax, fallbackWeights, passiveCheckOff, MissingService,
	cacheBypassed, stepBeforeAuthentication, stepBeforeCORS, repeatedStep,
}
