package plan

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// checkGuardsInStoredNamespace fails if -n moves the routes of the files into a stored namespace that lacks the guards
// (the steps that admit only some clients) of the namespace for which they were written.
func checkGuardsInStoredNamespace(
	ctx context.Context,
	s *session.Session,
	client *adminclient.Client,
	files manifest.Files,
) error {
	return files.CheckNoGuardsLost(func() (*resource.Namespace, error) {
		namespace := &resource.Namespace{Name: s.Flags.Namespace}
		data, err := client.Get(ctx, namespace.Key())
		if err == nil {
			err = json.Unmarshal(data, namespace)
		}
		if err != nil && resource.CodeOf(err) != resource.NotFound {
			return nil, fmt.Errorf("read %s: %w", namespace.Key(), err)
		}
		return namespace, nil
	})
}

// ProjectElsewhereWarnings warns if the project of the files names another namespace than the selected one, as exported
// files do.
func ProjectElsewhereWarnings(files manifest.Files, selected string) lint.Findings {
	namespace, name, qualified := strings.Cut(files.Project, "/")
	if !qualified {
		namespace = resource.DefaultNamespace
		name = files.Project
	}

	if name == "" || selected == "" || selected == namespace {
		return nil
	}
	return lint.Findings{lint.ProjectElsewhere.New(
		`the files belong to the namespace %s, and change it even with -n %s: write "project: %s", and remove `+
			`"namespace: %[1]s" from the resources and "name: %[1]s" from the namespace, as export --portable does`,
		namespace, selected, name,
	)}
}

// CheckAllInNamespace rejects a resource outside the selected namespace, such as one that was pasted from production.
func CheckAllInNamespace(files manifest.Files, selected string) error {
	if selected == "" {
		return nil
	}

	for _, r := range files.Resources {
		key := r.Key()
		// field is the field of the resource that names its namespace.
		field := "namespace"
		namespace := key.Namespace
		if key.Kind == "namespace" {
			field = "name"
			namespace = key.Name
		}

		if namespace != "" && namespace != selected {
			return fmt.Errorf(
				`%s: %s is outside of -n %s: remove "%s: %s", or omit -n if the project spans several namespaces`,
				r.Place, key, selected, field, namespace,
			)
		}
	}
	return nil
}
