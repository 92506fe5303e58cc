package npm

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/evanw/esbuild/pkg/api"
)

// runtimePatches lists the packages that check which runtime they are on, and silently do less on one that they do not
// know. The expression is replaced only in the files that check: a global value would make other packages use missing
// APIs.
var runtimePatches = map[string]struct {
	files             *regexp.Regexp
	expression, value string
}{
	// env(c) would return an empty object, in which an API key equals a missing header.
	"hono": {regexp.MustCompile(`/adapter(/index)?\.js$`), "navigator.userAgent", `"Cloudflare-Workers"`},
	// It would neither accept RSA-PSS nor check that a key's curve fits the algorithm.
	"jsonwebtoken": {regexp.MustCompile(`/lib/\w+Supported\.js$`), "process.version", `"v22.0.0"`},
}

// loadFromPackage applies runtimePatches to a file of the named package. It leaves other files to esbuild.
func loadFromPackage(name, path string) (api.OnLoadResult, error) {
	patch, ok := runtimePatches[name]
	if !ok || !patch.files.MatchString(filepath.ToSlash(path)) {
		return api.OnLoadResult{}, nil
	}

	data, err := os.ReadFile(path)
	code := strings.ReplaceAll(string(data), patch.expression, patch.value)
	return api.OnLoadResult{Contents: &code, Loader: api.LoaderJS}, err
}
