package render

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	yamlutil "k8s.io/apimachinery/pkg/util/yaml"
	strictjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

var clusterScoped = []string{"Namespace", "GatewayClass", "IngressClass"}

// Manifests collects the objects of YAML and JSON files. It skips the kinds that the controller does not read.
type Manifests struct {
	// Namespace is that of the objects that name none.
	Namespace string
	Objects   object.Map
}

// readPath reads a file, or the manifests in a directory and its subdirectories, except hidden ones.
func (m *Manifests) readPath(root string) error {
	root, err := filepath.EvalSymlinks(root)
	if err != nil {
		return err
	}

	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := path != root && strings.HasPrefix(entry.Name(), ".")
		isManifest := path == root || slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(path))
		switch {
		case hidden && entry.IsDir():
			return fs.SkipDir
		case hidden || entry.IsDir() || !isManifest:
			return nil
		}

		data, err := os.ReadFile(path) //nolint:gosec // the user has named the directory
		if err != nil {
			return err
		}
		return m.Read(path, bytes.NewReader(data))
	})
}

// Read reads a stream of documents in UTF-8 or UTF-16. The name is for errors.
func (m *Manifests) Read(name string, r io.Reader) error {
	decoded := transform.NewReader(r, unicode.BOMOverride(transform.Nop))
	documents := yamlutil.NewYAMLReader(bufio.NewReader(decoded))
	for n := 1; ; n++ {
		document, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			document, err = yaml.YAMLToJSON(document)
		}
		if err == nil {
			err = m.add(document)
		}
		if err != nil {
			return fmt.Errorf("%s, document %d: %w", name, n, err)
		}
	}
}

// add decodes one document, which may be a List, and adds its objects.
func (m *Manifests) add(data []byte) error {
	var head struct {
		metav1.TypeMeta
		Items []json.RawMessage
	}
	_ = json.Unmarshal(data, &head) // a document of another shape is skipped

	if head.Kind == "List" {
		var errs []error
		for _, item := range head.Items {
			errs = append(errs, m.add(item))
		}
		return errors.Join(errs...)
	}

	kind, known := object.Kinds[head.Kind]
	if known && head.APIVersion == "" {
		return fmt.Errorf("the %s needs apiVersion: %s", head.Kind, kind.APIVersion)
	}
	// Secrets are not needed, and may be encrypted, as by SOPS.
	if !known || head.GroupVersionKind().Group != kind.GroupVersion().Group || head.Kind == "Secret" {
		return nil
	}

	return m.addObject(head.Kind, kind.Object.DeepCopyObject().(object.Object), data)
}

// addObject decodes data strictly into obj, an empty object of the given kind, and adds it to m.Objects.
func (m *Manifests) addObject(kind string, obj object.Object, data []byte) error {
	unknownFieldErrs, decodeErr := strictjson.UnmarshalStrict(data, obj)
	if err := errors.Join(append(unknownFieldErrs, decodeErr)...); err != nil {
		return fmt.Errorf("%s %s: %w", kind, obj.GetName(), err)
	}

	obj.SetNamespace(cmp.Or(obj.GetNamespace(), m.Namespace))
	if slices.Contains(clusterScoped, kind) {
		obj.SetNamespace("")
	}

	ref := object.RefOf(kind, obj)
	if ref.Name == "" {
		return fmt.Errorf("the %s needs metadata.name", kind)
	}
	if m.Objects[ref] != nil {
		return fmt.Errorf("%s appears twice; for overlays, pipe in the output of kustomize", ref)
	}

	m.Objects[ref] = obj
	return nil
}
