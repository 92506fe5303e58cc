//go:build deploy

package deploy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
)

type podVolume struct {
	Name                  string
	PersistentVolumeClaim *struct{ ClaimName string }
	Projected             *fileSource
	projection
}

// projection is a volume with files, or a part of a projected volume. At most one field is set.
type projection struct{ Secret, ConfigMap, DownwardAPI, ServiceAccountToken *fileSource }

type fileSource struct {
	Name, SecretName, Path string
	DefaultMode            os.FileMode
	Sources                []projection
	Items                  []struct {
		Key, Path string
		FieldRef  struct{ FieldPath string }
	}
}

// volumes prepares the directories of a pod's volumes, and returns them by name. Like real volumes, they belong
// to root and the pod's fsGroup. A claim keeps its directory until it is deleted. Files are never updated.
func (k *kubelet) volumes(p pod) (map[string]string, error) {
	dirs := map[string]string{}
	for _, v := range p.Spec.Volumes {
		dir := filepath.Join(k.dir, p.Metadata.UID+v.Name)
		if claim := v.PersistentVolumeClaim; claim != nil {
			var err error
			if dir, err = k.claimDirIn(p.core(), claim.ClaimName); err != nil {
				return nil, err
			}
		}

		source := cmp.Or(v.Projected, v.Secret, v.ConfigMap, v.DownwardAPI, &fileSource{})
		files := map[string][]byte{}
		for _, part := range append([]projection{v.projection}, source.Sources...) {
			more, err := k.files(p, part)
			if err != nil {
				return nil, err
			}
			maps.Copy(files, more)
		}

		err := volumeDir(dir, 0, p.Spec.SecurityContext.FSGroup, os.ModeSetgid|0o775)
		for name, content := range files {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), content, source.DefaultMode))
		}
		if err != nil {
			return nil, err
		}

		dirs[v.Name] = dir
	}

	return dirs, nil
}

func (k *kubelet) files(p pod, from projection) (files map[string][]byte, err error) {
	files = map[string][]byte{}
	switch {
	case from.Secret != nil:
		files, err = k.secretOf(p, cmp.Or(from.Secret.SecretName, from.Secret.Name))
		files = from.Secret.pick(files)
	case from.ConfigMap != nil:
		var config struct{ Data map[string]string }
		err = k.api.call("GET", p.core()+"/configmaps/"+from.ConfigMap.Name, "", &config)
		for key, text := range config.Data {
			files[key] = []byte(text)
		}
		files = from.ConfigMap.pick(files)

	case from.DownwardAPI != nil:
		for _, item := range from.DownwardAPI.Items {
			files[item.Path] = []byte(p.field(item.FieldRef.FieldPath))
		}
	case from.ServiceAccountToken != nil:
		var issued struct{ Status struct{ Token string } }
		err = k.api.call("POST", p.core()+"/serviceaccounts/"+p.Spec.ServiceAccountName+"/token",
			`{"spec": {"expirationSeconds": 604800}}`, &issued)
		files[from.ServiceAccountToken.Path] = []byte(issued.Status.Token)
	}

	return files, err
}

// pick selects and renames the keys of a Secret or ConfigMap.
func (s *fileSource) pick(data map[string][]byte) map[string][]byte {
	if s.Items == nil {
		return data
	}
	files := map[string][]byte{}
	for _, item := range s.Items {
		files[item.Path] = data[item.Key]
	}
	return files
}

func (k *kubelet) secretOf(p pod, name string) (map[string][]byte, error) {
	var secret struct{ Data map[string][]byte }
	err := k.api.call("GET", p.core()+"/secrets/"+name, "", &secret)
	return secret.Data, err
}

func (k *kubelet) claimDir(name string) (string, error) { return k.claimDirIn(core, name) }

func (k *kubelet) claimDirIn(namespacePath, name string) (string, error) {
	var claim struct{ Metadata objectMeta }
	err := k.api.call("GET", namespacePath+"/persistentvolumeclaims/"+name, "", &claim)
	if claim.Metadata.DeletionTimestamp != "" {
		err = fmt.Errorf("the claim %s is being deleted", name)
	}
	return filepath.Join(k.dir, claim.Metadata.UID), err
}
