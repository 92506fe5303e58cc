package resource

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/lib/schedule"
)

var moduleKind = Kind{
	Name:           "module",
	Plural:         "modules",
	Aliases:        []string{"mod"},
	Scope:          InNamespace,
	AffectsRouting: true,
	MaxBody:        6 << 20,
	Help:           "TypeScript or JavaScript that routes run.",
	New:            func() Object { return &Module{Type: TypeScript} },
	Examples: map[string][]string{
		"create": {"hi payload@=hi.ts"},
		"set":    {"hi payload@=hi.ts"},
		"get":    {"hi", "hi -o source > hi.ts"},
	},
}

// The types of modules.
const (
	TypeScript = "typescript"
	JavaScript = "javascript"
)

// The editions of modules, which select the API of their hooks.
const (
	// Edition2026 is the API of the original DGate. A stored module without an edition has it.
	Edition2026 = 2026
	// Edition2027 has standard objects, such as Headers.
	Edition2027 = 2027
	// DefaultEdition is that of a new module that names none; see [OmitsEdition].
	DefaultEdition = Edition2027
)

// OmitsEdition reports whether the JSON of a module leaves its edition to the default. JSON with a version does not: it
// is a response that a program sends back, and has what is stored.
func OmitsEdition(data []byte) bool {
	return gjson.GetBytes(data, "edition").Int() == 0 && !gjson.GetBytes(data, "version").Exists()
}

// CheckEdition returns an error unless edition is known, or 0 for none.
func CheckEdition(edition int) error {
	if edition == 0 || edition == Edition2026 || edition == Edition2027 {
		return nil
	}
	return Invalid(
		"edition",
		strconv.Itoa(edition),
		"must be %d, or %d for the original DGate's API",
		Edition2027,
		Edition2026,
	)
}

// MaxModuleSize bounds the decoded source of a module, in bytes.
const MaxModuleSize = 4 << 20

// Module is code that routes run or import. Its fields are described by their help tags.
type Module struct {
	Name      string          `json:"name" dgate:"required" help:"Name of the module; other modules import it by this name."`
	Namespace string          `json:"namespace" dgate:"default=default" help:"Namespace of the module."`
	Payload   []byte          `json:"payload" dgate:"required,quiet" label:"Code" help:"Source code, base64 in JSON; payload@=<file> on the command line."`
	Type      string          `json:"moduleType" dgate:"default=typescript,alias=type,choices=typescript|javascript" label:"Language" help:"Language: typescript or javascript."`
	Edition   int             `json:"edition,omitempty" help:"The API of its hooks and of the code that it imports: 2027 has standard Headers, and 2026 is the original DGate's. A new module gets 2027. A stored one without this field has 2026, and a PUT without it keeps the stored edition."`
	Imports   []string        `json:"imports,omitempty" help:"Stored modules that this one can import by name. A change to one of them takes effect here too."`
	Schedule  string          `json:"schedule,omitempty" help:"Cron schedule of the scheduled hook: minute, hour, day, month and weekday, or @daily, @every 10m. In UTC, unless prefixed with a time zone such as TZ=Europe/Berlin."`
	Limits    json.RawMessage `json:"limits,omitempty" dgate:"quiet" help:"Limits for this module's hooks and the code that they import, such as {cpu: 1s, timeout: 2m}. Default: the gateway's limits."`
	Tags      []string        `json:"tags,omitempty" help:"Free-form labels, visible to modules."`
	Meta      `json:"-"`
}

// Key implements [Object].
func (m *Module) Key() Key { return Key{Kind: "module", Namespace: m.Namespace, Name: m.Name} }

// SetKey implements [Object].
func (m *Module) SetKey(k Key) { m.Namespace, m.Name = k.Namespace, k.Name }

// StandardObjects reports whether the module's hooks get standard objects, such as Headers.
func (m *Module) StandardObjects() bool { return m.Edition >= Edition2027 }

// Validate implements [Object].
func (m *Module) Validate() error {
	m.Imports = withoutDuplicates(m.Imports)
	m.Tags = withoutDuplicates(m.Tags)
	errs := append(checkNameNamespaceAndTags(m.Name, m.Namespace, m.Tags), m.checkImports()...)
	switch {
	case len(m.Payload) == 0:
		errs = append(errs, Invalid("payload", "", "is required"))
	case len(m.Payload) > MaxModuleSize:
		errs = append(errs, Invalid("payload", "", "must not be larger than %d bytes", MaxModuleSize))
	}
	errs = append(
		errs,
		normalizeEnum("moduleType", &m.Type, "must be typescript or javascript", TypeScript, JavaScript),
	)
	errs = append(errs, CheckEdition(m.Edition))

	if err := m.normalizeSchedule(); err != nil {
		errs = append(errs, err)
	}
	return errors.Join(append(errs, m.normalizeLimits()...)...)
}

// normalizeSchedule validates the schedule, and rewrites it in its stored form.
func (m *Module) normalizeSchedule() error {
	m.Schedule = schedule.Canonical(strings.TrimSpace(m.Schedule))
	if m.Schedule == "" {
		return nil
	}
	if _, err := schedule.Parse(m.Schedule); err != nil {
		return Invalid(
			"schedule",
			m.Schedule,
			"must be five fields as in crontab, such as 30 3 * * *, or one of @hourly, @daily, @weekly, @monthly, @yearly, @every 10m: %v",
			err,
		)
	}
	return nil
}

func (m *Module) checkImports() (errs []error) {
	if len(m.Imports) > MaxModules {
		return errorListAt("imports", "must not be more than %d", MaxModules)
	}
	for i, name := range m.Imports {
		if name == m.Name {
			errs = append(errs, Invalid(indexPath("imports", i), name, "must name another module"))
		}
		errs = append(errs, checkName(indexPath("imports", i), name))
	}
	return errs
}

// References implements [Object].
func (m *Module) References() []Reference {
	refs := []Reference{namespaceRef(m.Namespace)}
	for i, name := range m.Imports {
		refs = append(refs, Reference{
			Field: indexPath("imports", i), Target: Key{Kind: "module", Namespace: m.Namespace, Name: name},
		})
	}
	return refs
}
