package resource

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// maxPoolSize limits the compiled schemas that a [schemaPool] keeps, in bytes of their JSON.
const maxPoolSize = 4 << 20

// schemaURL is the name of a schema while it is compiled. A reference to any other name would need an external schema,
// and those are not loaded.
const schemaURL = "dgate:///schema"

// CheckDocument validates a document against the collection. It returns every place where the data does not match the
// schema, as joined *FieldError values. It checks formats too, although newer drafts of JSON Schema make that optional.
// Both objects must have passed Validate.
func (c *Collection) CheckDocument(doc *Document) error {
	if c.Type == TypeFetcher {
		e := Invalid("collection", c.Name, "is not a document collection")
		e.Sentence = "collection is not a document collection"
		return e
	}
	if c.Schema == nil {
		return nil
	}

	s, err := documentSchemas.takeOrCompile(c.Schema)
	if err != nil {
		return err
	}
	defer documentSchemas.putBack(c.Schema, s)
	return s.check(doc.Data)
}

// Fingerprint implements [Object]. It covers the type and the schema, but not the schema's formatting or key order.
func (c *Collection) Fingerprint() string {
	h := sha256.New()
	fmt.Fprintf(h, "%s\n", c.Type)

	canonical := []byte(c.Schema) // a schema that cannot be made canonical counts as it is
	if doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(c.Schema)); err == nil {
		if encoded, err := MarshalUnescaped(doc); err == nil {
			canonical = encoded
		}
	}
	h.Write(canonical)

	return hex.EncodeToString(h.Sum(nil)[:16])
}

// schema is a compiled JSON Schema. Only one goroutine may use it at a time. The library passes no state of a single
// check to the code that counts its steps, so the budget has to be part of the schema.
type schema struct {
	budget   *costBudget
	compiled *jsonschema.Schema
}

// schemaPool keeps idle compiled schemas by their JSON. It may have several for the same JSON: as many as there were
// concurrent checks.
type schemaPool struct {
	mu   sync.Mutex
	idle map[string][]*schema
	size int // the total length of the idle schemas' JSON

	forRequests  bool // the schemas are for requests, not documents
	ecmaPatterns bool // their patterns have the syntax of ECMAScript
}

// documentSchemas saves compiling the schema of a collection for each document.
//
//nolint:gochecknoglobals // what it holds follows from its keys alone
var documentSchemas schemaPool

// takeOrCompile returns an idle compiled schema, or compiles a new one. The caller gives it back with putBack.
func (p *schemaPool) takeOrCompile(raw json.RawMessage) (*schema, error) {
	if s := p.takeIdle(raw); s != nil {
		return s, nil
	}
	return compileSchema(raw, p.forRequests, p.ecmaPatterns)
}

// takeIdle removes a compiled schema from the pool and returns it, or returns nil if there is none.
func (p *schemaPool) takeIdle(raw json.RawMessage) *schema {
	p.mu.Lock()
	defer p.mu.Unlock()

	copies := p.idle[string(raw)]
	if len(copies) == 0 {
		return nil
	}

	last := len(copies) - 1
	s := copies[last]
	copies[last] = nil
	p.idle[string(raw)] = copies[:last]
	p.size -= len(raw)
	return s
}

// putBack adds a compiled schema to the pool. If the pool is full, it is emptied first.
func (p *schemaPool) putBack(raw json.RawMessage, s *schema) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.size+len(raw) > maxPoolSize || p.idle == nil {
		p.idle = map[string][]*schema{}
		p.size = 0
	}
	p.size += len(raw)
	p.idle[string(raw)] = append(p.idle[string(raw)], s)
}

// compileSchema compiles a schema, and attaches a budget that limits the work of compiling it and of each check.
// forRequests makes the formats stricter. With ecmaPatterns, patterns have the syntax of ECMAScript. Errors are joined
// *FieldError values that say where the schema is invalid.
func compileSchema(raw json.RawMessage, forRequests, ecmaPatterns bool) (s *schema, err error) {
	defer func() {
		// A panic must not escape: the library gets untrusted input, and may run on the goroutine of a script. The
		// budget also panics when it is used up.
		panicValue := recover()
		if panicValue == nil {
			return
		}

		s = nil
		err = Invalid("schema", "", "cannot be compiled: %v", panicValue)
		if exceeded, ok := panicValue.(*budgetError); ok {
			err = Invalid("schema", "", "takes too many steps to be compiled%s", exceeded)
		}
	}()

	doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(raw))
	if err != nil {
		return nil, Invalid("schema", "", "must be JSON: %s", err)
	}
	switch doc.(type) {
	case map[string]any, bool:
	default:
		return nil, Invalid("schema", "", "must be a JSON Schema: an object, true or false")
	}

	s = &schema{budget: &costBudget{left: maxWorkSteps}}
	compiler := newSchemaCompiler(s.budget, forRequests, ecmaPatterns)
	if err := compiler.AddResource(schemaURL, doc); err != nil {
		return nil, Invalid("schema", "", "%s", err)
	}
	if s.compiled, err = compiler.Compile(schemaURL); err != nil {
		return nil, schemaErrors(doc, err)
	}
	return s, nil
}

// newSchemaCompiler returns the compiler for [compileSchema]. Its work, and that of the schemas that it compiles, is
// charged to budget.
func newSchemaCompiler(budget *costBudget, forRequests, ecmaPatterns bool) *jsonschema.Compiler {
	compiler := jsonschema.NewCompiler()
	compiler.DefaultDraft(jsonschema.Draft2020)
	compiler.UseLoader(noLoader{})
	compiler.UseRegexpEngine(budget.compileRE2)
	if ecmaPatterns {
		compiler.UseRegexpEngine(budget.compileECMAScript)
	}
	compiler.AssertFormat()

	// This vocabulary has no keywords. It serves as a hook that runs for every schema object.
	compiler.RegisterVocabulary(&jsonschema.Vocabulary{
		URL: "dgate:///steps",
		Compile: func(c *jsonschema.CompilerContext, obj map[string]any) (jsonschema.SchemaExt, error) {
			tightenFormat(c.Enqueue(nil), forRequests) // Enqueue(nil) is the object being compiled
			return newCostMeter(c, obj, budget), nil
		},
	})
	compiler.AssertVocabs()
	return compiler
}

// tightenFormat replaces the format of s with one that also rejects what the library accepts by mistake: an email
// address without a local part, a sign in an IPv4 address, and characters that a URI must encode. Stored documents may
// already have such URIs, so those are rejected only in requests.
func tightenFormat(s *jsonschema.Schema, forRequests bool) {
	format := s.Format
	if format == nil {
		return
	}

	var invalid func(text string) bool
	switch {
	case format.Name == "email":
		invalid = func(text string) bool { return strings.HasPrefix(text, "@") }
	case format.Name == "ipv4":
		invalid = func(text string) bool { return strings.ContainsAny(text, "+-") }
	case forRequests && slices.Contains([]string{"uri", "uri-reference", "iri", "iri-reference"}, format.Name):
		asciiOnly := strings.HasPrefix(format.Name, "uri") // unlike an IRI
		invalid = func(text string) bool {
			return strings.ContainsFunc(text, func(c rune) bool {
				return c <= ' ' || strings.ContainsRune("\"<>\\^`{|}\x7f", c) || (c > 0x7f && asciiOnly)
			})
		}
	default:
		return
	}

	s.Format = &jsonschema.Format{Name: format.Name, Validate: func(v any) error {
		if text, _ := v.(string); invalid(text) {
			return errors.New("invalid " + format.Name)
		}
		return format.Validate(v)
	}}
}

// check validates data, and returns the places where it does not match as joined *FieldError values.
func (s *schema) check(data json.RawMessage) (err error) {
	doc, err := decodeInstance(data)
	if err != nil {
		return Invalid("data", "", "must be JSON: %s", err)
	}

	// The budget stops a check that takes too long by panicking.
	defer func() {
		panicValue := recover()
		if panicValue == nil {
			return
		}
		err = fmt.Errorf("check data against a schema: %v", panicValue)
		if exceeded, ok := panicValue.(*budgetError); ok {
			err = Invalid("data", "", "takes too many steps to be checked against the schema%s", exceeded)
		}
	}()

	s.budget.left = maxWorkSteps
	return dataErrors(doc, s.compiled.Validate(doc))
}

// noLoader refuses to load the external schemas that a schema refers to.
type noLoader struct{}

var errNotLoaded = errors.New("external schemas are not loaded")

// Load implements [jsonschema.URLLoader].
func (noLoader) Load(string) (any, error) { return nil, errNotLoaded }
