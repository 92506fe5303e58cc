package manifest

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/js/npm"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Digest returns a hash of what [Load] would read from the files that match patterns, including the content of payload
// files. It is empty if there is nothing to load, or if there is an error, which Load will report. bundles may be nil.
//
// The hash neither depends on the environment nor reveals it, so a configuration can be adapted on another machine. It
// does not cover the values of secrets, but the modification times of the files that hold them: those that {file.PATH}
// names, and the resource files that contain a literal secret.
func Digest(patterns []string, bundles *npm.Cache) string {
	if bundles != nil {
		bundles.OnlyDigests = true
	}

	files, err := Reader{MaxSize: MaxExportSize, Bundles: bundles, AllowSeveralProjects: true}.Read(patterns)
	resources := files.Resources
	if err != nil || (len(resources) == 0 && len(files.Projects) == 0) {
		return ""
	}

	h := sha256.New()
	// A project that lists nothing still counts, because it deletes its members.
	for _, project := range slices.Sorted(maps.Keys(files.Projects)) {
		h.Write([]byte(project + " "))
	}
	// These are the namespaces that a project uses without listing them, and that must get the safe defaults.
	for _, namespace := range resources.RequiredNamespaces() {
		h.Write([]byte(namespace.Key().String() + " "))
	}

	for _, r := range resources {
		input, err := digestInputOf(r)
		if err != nil {
			return ""
		}
		h.Write(input)
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// digestInputOf returns the bytes that stand for a resource in [Digest]. It overwrites the resource's secrets and code.
func digestInputOf(r Resource) ([]byte, error) {
	file, _ := splitPlace(r.Place)
	// Replace the literal parts of secrets with the modification time.
	for _, f := range resource.SecretFields(r.Object) {
		if hasLiteralText := placeholderPattern.ReplaceAllString(*f.Value, "") != ""; hasLiteralText {
			*f.Value = strings.Join(placeholderPattern.FindAllString(*f.Value, -1), "") + modTime(file)
		}
	}

	if m, ok := r.Object.(*resource.Module); ok { // hashing the code is faster than encoding it
		sum := sha256.Sum256(m.Payload)
		m.Payload = sum[:]
	}

	data, err := resource.Encode(r.Object)
	if err != nil {
		return nil, err
	}
	input, _ := json.Marshal([]string{r.Key().Kind, string(data)}) // strings always encode
	input = append(input, r.undecodedFields...)                    // fields with variables, which could not be decoded
	return append(input, modTimesOfNamedFiles(data, filepath.Dir(file))...), nil
}

// modTimesOfNamedFiles concatenates the modification times of the files that the placeholders {file.PATH} in an encoded
// resource name. Relative paths start at dir.
func modTimesOfNamedFiles(encoded []byte, dir string) (times []byte) {
	for _, match := range placeholderPattern.FindAllStringSubmatch(string(encoded), -1) {
		source, name := match[1], match[2]
		if source != "file" {
			continue
		}
		_ = json.Unmarshal([]byte(`"`+name+`"`), &name) // undoes the escapes of JSON
		if !filepath.IsAbs(name) {
			name = filepath.Join(dir, name)
		}
		times = append(times, modTime(name)...)
	}
	return times
}

// modTime returns the modification time of a file, or "" if it is not accessible.
func modTime(name string) string {
	info, err := os.Stat(name)
	if err != nil {
		return ""
	}
	return strconv.FormatInt(info.ModTime().UnixNano(), 10)
}
