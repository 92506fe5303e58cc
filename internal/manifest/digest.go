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

// Digest identifies what [Load] reads, content of payload files included. It is empty if there is
// nothing, or something is wrong, which Load will report. It does not depend on the environment,
// so that a configuration can be adapted elsewhere, and gives away nothing of it. Modification times
// stand for secrets: those in {file.PATH}, and those written into a resource file.
func Digest(patterns []string, bundles *npm.Cache) string {
	if bundles != nil {
		bundles.Digests = true
	}
	files, err := Reader{MaxSize: MaxExport, Bundles: bundles, SeveralProjects: true}.Read(patterns)
	resources := files.Resources
	if err != nil || (len(resources) == 0 && len(files.Projects) == 0) {
		return ""
	}
	h := sha256.New()
	for _, project := range slices.Sorted(maps.Keys(files.Projects)) { // one that lists nothing deletes its members
		h.Write([]byte(project + " "))
	}
	for _, namespace := range resources.Required() {
		h.Write([]byte(namespace.Key().String() + " "))
	}
	for _, obj := range resources {
		file, _ := splitPlace(obj.Place)
		for _, f := range resource.SecretFields(obj.Object) {
			if placeholderPattern.ReplaceAllString(*f.Value, "") != "" {
				*f.Value = strings.Join(placeholderPattern.FindAllString(*f.Value, -1), "") + modTime(file)
			}
		}
		if m, ok := obj.Object.(*resource.Module); ok { // faster than encoding it
			sum := sha256.Sum256(m.Payload)
			m.Payload = sum[:]
		}
		data, err := resource.Encode(obj.Object)
		if err != nil {
			return ""
		}
		item, _ := json.Marshal([]string{obj.Key().Kind, string(data)}) // strings
		h.Write(item)
		h.Write(obj.undecoded)
		for _, match := range placeholderPattern.FindAllStringSubmatch(string(data), -1) {
			source, name := match[1], match[2]
			if source == "file" {
				_ = json.Unmarshal([]byte(`"`+name+`"`), &name) // undoes the escapes of JSON
				if !filepath.IsAbs(name) {
					name = filepath.Join(filepath.Dir(file), name)
				}
				h.Write([]byte(modTime(name)))
			}
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// modTime returns the modification time of a file, or "" if it is not accessible.
func modTime(name string) string {
	info, err := os.Stat(name)
	if err != nil {
		return ""
	}
	return strconv.FormatInt(info.ModTime().UnixNano(), 10)
}
