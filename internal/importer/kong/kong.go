package kong

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Options configure [Convert].
type Options struct {
	// Namespace is the namespace of the resources.
	Namespace string
	// Getenv returns the value of a variable, or "".
	Getenv func(name string) string
	// MaxPasswords limits the basic-auth passwords, because hashing each is slow by design. Default: no limit.
	MaxPasswords int
	// DenyByDefault converts for a namespace with that setting: routes without a guard are marked as public, and caddy
	// steps that are guards are marked as such.
	DenyByDefault bool
	// PreserveHost says that the namespace may have that setting, which routes without preserve_host must override.
	PreserveHost bool
	// ForProject converts for a project: the names of consumers and keys do not depend on their order, and a reference
	// in place of a credential, or a workspace other than Namespace, is an error.
	ForProject bool

	// earlierHashesByUser has the stored bcrypt hashes by user name. One that still matches is reused, so that
	// repeating an import changes nothing.
	earlierHashesByUser map[string][]string
	// storedUsernames and storedNames relate the stored consumers to Kong's; see [Options.SetStoredConsumers].
	storedUsernames, storedNames map[string]string
}

// Severity says what a [Finding] means for the imported routes.
type Severity int

// The severities, in ascending order.
const (
	// Differs marks a remark: a default of Kong that works differently, or a setting that belongs in the Caddyfile.
	Differs Severity = iota
	// Omitted marks a setting that was not converted. Leaving it out admits no additional client.
	Omitted
	// Blocked marks a setting that was not converted and may be a guard. Its routes respond 501.
	Blocked
)

// Finding is a difference between the file and the resources.
type Finding struct {
	Position
	Severity Severity
	Problem  string
	// Routes are the routes that respond 501 because of it.
	Routes []string

	rule lint.Rule // default: that of the severity
}

// String describes the finding, without its line.
func (f *Finding) String() string {
	if f.Severity == Differs {
		return f.Problem
	}

	const maxNamed = 5
	switch n := len(f.Routes); {
	case n == 0:
		return "not converted: " + f.Problem
	case n == 1:
		return fmt.Sprintf("not converted: %s; route %s responds 501", f.Problem, f.Routes[0])
	case n > maxNamed:
		named := strings.Join(f.Routes[:maxNamed], ", ")
		return fmt.Sprintf("not converted: %s; routes %s and %d more respond 501", f.Problem, named, n-maxNamed)
	}
	return fmt.Sprintf("not converted: %s; routes %s respond 501", f.Problem, strings.Join(f.Routes, ", "))
}

// Warning returns the finding with its rule and its position.
func (f *Finding) Warning() lint.Finding {
	rule := [...]lint.Rule{Differs: lint.KongDiffers, Omitted: lint.KongOmitted, Blocked: lint.KongBlocked}[f.Severity]
	return cmp.Or(f.rule, rule).New("%s:%d: %s", f.File, f.Line, f)
}

// Result is a converted file.
type Result struct {
	// Objects are valid resources. They include secrets with their values, and no namespace.
	Objects []resource.Object
	// Findings are sorted by line.
	Findings []*Finding
	// Positions says where each resource comes from.
	Positions map[resource.Object]Position
	// Usernames has the username, or else the custom ID, of each consumer, by its name.
	Usernames map[string]string
	// Adopted is the part of Usernames for the consumers that keep a stored name in place of the project's.
	Adopted map[string]string
	// Workspace is the value of _workspace, or "".
	Workspace string
	// SuggestedProject is a valid name for a project, made from the first of decK's select_tags, or "".
	SuggestedProject string

	sourceVariables map[resource.Key]string // the variable that holds the whole value of a key or secret
}

// CountUnconverted counts the findings that need manual work.
func (r *Result) CountUnconverted() (n int) {
	for _, f := range r.Findings {
		if f.Severity > Differs {
			n++
		}
	}
	return n
}

// converter holds the state of one call of [Convert].
type converter struct {
	Options
	*Result
	entities

	fileOffsets             []Position // for each file, the number of lines before it
	variables               []variable
	variableByRenderedValue map[string]string // the variables of decK's templates, by value
	linesWithRenderedValues map[int]bool
	consumerHeaderSteps     *consumerHeaders

	errs                []*manifest.Error
	seenErrors          map[messageKey]bool
	seenFindings        map[messageKey]*Finding
	nameRequests        map[resource.Key]int // how often each name was requested
	secrets             map[string]string    // names by value
	moduleNamesBySource map[string]string    // names by source
	hashesByLogin       map[[2]string]string // by user name and password
}

// messageKey identifies an error or a finding, which is reported once however many routes it affects.
type messageKey struct {
	line int
	text string
}

var versionKey = regexp.MustCompile(`(?m)(^ {0,4}|[{,]\s*)["']?_format_version["']?\s*:`)

// Detect reports whether a text is meant as a Kong configuration, even if it is malformed.
func Detect(text []byte) bool {
	if !bytes.Contains(text, []byte("_format_version")) {
		return false
	}

	c := newConverter(Options{Getenv: func(string) string { return "" }})
	const lineOffset = 0
	root, _, err := c.parse(text, lineOffset)
	if err != nil {
		return versionKey.Match(text)
	}
	return c.newObject("the file", root).values["_format_version"] != nil
}

func newConverter(options Options) *converter {
	return &converter{
		Options: options,
		Result: &Result{
			Positions:       map[resource.Object]Position{},
			sourceVariables: map[resource.Key]string{},
		},
		seenErrors:              map[messageKey]bool{},
		seenFindings:            map[messageKey]*Finding{},
		nameRequests:            map[resource.Key]int{},
		variableByRenderedValue: map[string]string{},
		linesWithRenderedValues: map[int]bool{},
		secrets:                 map[string]string{},
		moduleNamesBySource:     map[string]string{},
		hashesByLogin:           map[[2]string]string{},
	}
}

// Convert converts one or more files in YAML or JSON. The error joins a [*manifest.Error] for each problem.
func Convert(files []File, options Options) (*Result, error) {
	c := newConverter(options)
	documents, err := c.readFiles(files)
	if err != nil {
		return nil, err
	}

	c.load(documents)
	if c.errs == nil {
		c.convertConsumers()
		c.convertRoutes()
		c.reportUnusedPlugins()
		c.convertWorkspace(documents)
	}
	if c.errs == nil {
		c.validate()
	}
	if c.errs != nil {
		return nil, c.joinErrors()
	}

	// So far, lines are counted across all files. Sort by them, and then convert them to positions in a file.
	slices.SortStableFunc(c.Findings, func(a, b *Finding) int { return cmp.Compare(a.Line, b.Line) })
	for _, f := range c.Findings {
		f.Position = c.position(f.Line)
	}
	for obj, at := range c.Positions {
		c.Positions[obj] = c.position(at.Line)
	}
	return c.Result, nil
}

// validate records an error for each converted resource that is invalid.
func (c *converter) validate() {
	for _, obj := range c.Objects {
		if err := obj.Validate(); err != nil {
			c.addError(
				c.Positions[obj].Line, "%s %s: %s", obj.Key().Kind, obj.Key().Name,
				strings.ReplaceAll(err.Error(), "\n", "; "),
			)
		}
	}
}

// joinErrors returns the first errors, in the order of their lines.
func (c *converter) joinErrors() error {
	const maxShown = 20
	slices.SortStableFunc(c.errs, func(a, b *manifest.Error) int { return cmp.Compare(a.Line, b.Line) })
	var errs []error
	for _, err := range c.errs[:min(len(c.errs), maxShown)] {
		at := c.position(err.Line)
		errs = append(errs, &manifest.Error{File: at.File, Line: at.Line, Err: err.Err})
	}

	if len(c.errs) > maxShown {
		errs = append(errs, fmt.Errorf("and %d more errors", len(c.errs)-maxShown))
	}
	return errors.Join(errs...)
}

// addError records an error in the file.
func (c *converter) addError(line int, format string, args ...any) {
	key := messageKey{line: line, text: fmt.Sprintf(format, args...)}
	if !c.seenErrors[key] {
		c.seenErrors[key] = true
		c.errs = append(c.errs, &manifest.Error{Line: line, Err: errors.New(key.text)})
	}
}

// report records a finding. The caller attaches one that is [Blocked] to the routes that it affects.
func (c *converter) report(severity Severity, line int, format string, args ...any) *Finding {
	key := messageKey{line, fmt.Sprintf(format, args...)}
	if c.seenFindings[key] == nil {
		c.seenFindings[key] = &Finding{Line: line, Severity: severity, Problem: key.text}
		c.Findings = append(c.Findings, c.seenFindings[key])
	}
	return c.seenFindings[key]
}

// addResource adds a converted resource, with the line that it comes from.
func (c *converter) addResource(line int, obj resource.Object) {
	c.Objects = append(c.Objects, obj)
	c.Positions[obj] = Position{Line: line}
}

var invalidNameChars = regexp.MustCompile(`[^A-Za-z0-9._-]+`)

// validName turns wanted into a valid name that leaves room for a numeric suffix. If nothing of it is left, the name is
// kind.
func validName(kind, wanted string) string {
	name := cmp.Or(strings.TrimLeft(invalidNameChars.ReplaceAllString(wanted, "-"), "._-"), kind)
	return name[:min(len(name), resource.MaxNameLength-16)]
}

// uniqueName returns a valid, unused name for a resource that is as close as possible to the wanted one.
func (c *converter) uniqueName(kind, wanted string) string {
	key := resource.Key{Kind: kind, Name: validName(kind, wanted)}
	c.nameRequests[key]++
	if c.nameRequests[key] == 1 {
		return key.Name
	}

	// Append the number of requests for this name, and count on until the result is unused.
	for {
		numbered := resource.Key{Kind: kind, Name: key.Name + "-" + strconv.Itoa(c.nameRequests[key])}
		if c.nameRequests[numbered] == 0 {
			c.nameRequests[numbered]++
			return numbered.Name
		}
		c.nameRequests[key]++
	}
}

// uniqueNameReported is like uniqueName for a name that the file has, and adds a finding if the name changes.
func (c *converter) uniqueNameReported(kind, wanted string, line int) string {
	name := c.uniqueName(kind, wanted)
	if wanted != "" && name != wanted {
		c.report(Differs, line, "%s %.128q is named %s here", kind, wanted, name)
	}
	return name
}

// ensureSecret returns the name of the secret that has a value, and adds that secret if it is new. name is the wanted
// name, and variable the environment variable that holds the value, or "".
func (c *converter) ensureSecret(line int, name, value, variable string) string {
	if c.secrets[value] == "" {
		s := &resource.Secret{Name: c.uniqueName("secret", name), Namespace: c.Namespace, Data: value}
		c.addResource(line, s)
		c.secrets[value] = s.Name
		c.sourceVariables[s.Key()] = variable
	}
	return c.secrets[value]
}
