package moduletest

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// resourceArgs holds the resources that a test passes to a gateway, as files or inline objects.
type resourceArgs struct {
	testFile *file
	paths    []string
	inline   [][]byte // each inline object, as JSON
	env      map[string]string
}

// parseResourceArgs parses the resources argument of gateway(…) or apply(…): a file name, an object, or an array of
// these.
func (f *file) parseResourceArgs(vm *js.VM, v goja.Value, env map[string]string) resourceArgs {
	r := resourceArgs{testFile: f, env: env}
	if native.TypeName(v) == "Array" {
		vm.Runtime().ForOf(v, func(item goja.Value) bool {
			r.add(vm, item)
			return true
		})
	} else {
		r.add(vm, v)
	}
	return r
}

// add adds one file name, which is relative to the test file, or one inline object.
func (r *resourceArgs) add(vm *js.VM, v goja.Value) {
	if goja.IsString(v) {
		path := filepath.FromSlash(v.String())
		if !filepath.IsAbs(path) {
			path = filepath.Join(r.testFile.dir, path)
		}
		r.paths = append(r.paths, path)
		return
	}

	if _, ok := v.(*goja.Object); !ok {
		vm.ThrowType("gateway: expected resources, or the name of a file with them, got %s", native.TypeName(v))
	}
	data, err := vm.Stringify(v)
	vm.Must(err)
	r.inline = append(r.inline, encodePayloads(data))
}

// encodePayloads base64-encodes the payload of each module in data, a JSON object of resources, so that tests can
// write module code as plain text. Malformed data is returned unchanged for the manifest reader to reject.
func encodePayloads(data []byte) []byte {
	var lists map[string]json.RawMessage
	var modules []map[string]json.RawMessage
	if json.Unmarshal(data, &lists) != nil || json.Unmarshal(lists["modules"], &modules) != nil {
		return data
	}

	for _, module := range modules {
		var code string
		if json.Unmarshal(module["payload"], &code) != nil {
			continue
		}
		if _, err := base64.StdEncoding.DecodeString(code); err != nil { // not base64 already
			module["payload"] = jsonOf([]byte(code)) // JSON encodes a byte slice as base64
		}
	}

	lists["modules"] = jsonOf(modules)
	return jsonOf(lists)
}

// jsonOf marshals v and panics on error. Callers pass only byte slices and decoded JSON, which always marshal.
func jsonOf(v any) json.RawMessage {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return data
}

// load reads the resources, using the test's environment variables. It skips secrets that have no value, and records
// their placeholders for [file.missingSecretsHint]. It returns what it could read together with all errors.
func (r resourceArgs) load() (manifest.Resources, error) {
	var all manifest.Resources
	var errs []error
	if len(r.paths) > 0 {
		found, err := r.read(manifest.Reader{}, r.paths...)
		all = append(all, found...)
		errs = append(errs, err)
	}
	for _, data := range r.inline {
		found, inlineErrs := r.readInline(data)
		all = append(all, found...)
		errs = append(errs, inlineErrs...)
	}
	return all, errors.Join(errs...)
}

// readInline reads an inline object as a part of the test file. Such an object has no line numbers, so positions are
// removed from the resources and the errors.
func (r resourceArgs) readInline(data []byte) (manifest.Resources, []error) {
	reader := manifest.Reader{Stdin: bytes.NewReader(data), StdinFile: r.testFile.path}
	found, err := r.read(reader, manifest.Stdin)
	for i := range found {
		found[i].Place = r.testFile.path
	}

	var errs []error
	for _, cause := range manifest.SplitErrors(err) {
		if fileErr, ok := errors.AsType[*manifest.Error](cause); ok {
			cause = fileErr.Err
		}
		errs = append(errs, cause)
	}
	return found, errs
}

// read runs reader with the test's environment variables, and records the placeholders that had no value. It returns
// what it could read even if there is an error.
func (r resourceArgs) read(reader manifest.Reader, patterns ...string) (manifest.Resources, error) {
	reader.LookupEnv = func(name string) (string, bool) {
		value, ok := r.env[name]
		return value, ok
	}
	reader.UnrestrictedEnvNames = slices.Collect(maps.Keys(r.env))
	reader.AdviceForUnset = r.testFile.adviceForUnset
	reader.AllowMissingSecrets = true
	reader.Bundles = &r.testFile.bundles

	r.testFile.bundlesMu.Lock()
	files, err := reader.Read(patterns)
	r.testFile.bundlesMu.Unlock()

	r.testFile.mu.Lock()
	defer r.testFile.mu.Unlock()
	r.testFile.missingPlaceholders = append(r.testFile.missingPlaceholders, files.UnresolvedPlaceholders...)
	return withoutMissingSecrets(files.Resources), err
}

// withoutMissingSecrets drops the secrets, and clears the domain certificates, whose secret values were unavailable,
// for example because an environment variable is unset. A test therefore needs to provide only the values that it uses.
func withoutMissingSecrets(all manifest.Resources) manifest.Resources {
	for _, r := range all {
		if d, ok := r.Object.(*resource.Domain); ok && d.PrivateKey == resource.Redacted {
			d.Cert = ""
			d.PrivateKey = ""
		}
	}

	return slices.DeleteFunc(all, func(r manifest.Resource) bool {
		secret, ok := r.Object.(*resource.Secret)
		return ok && secret.Data == resource.Redacted
	})
}

// missingSecretsHint returns a hint that lists the secret placeholders that had no value, as a possible cause of a
// test's failure. It returns nil if the test passed or no value was missing.
func (f *file) missingSecretsHint(failure error) []Line {
	f.mu.Lock()
	defer f.mu.Unlock()
	if failure == nil || len(f.missingPlaceholders) == 0 {
		return nil
	}

	slices.Sort(f.missingPlaceholders)
	f.missingPlaceholders = slices.Compact(f.missingPlaceholders)
	return []Line{
		{
			Reason: true,
			Text: "no value for " + strings.Join(f.missingPlaceholders, ", ") +
				"; set the variables that this test needs in .env or the gateway's env option",
		},
	}
}
