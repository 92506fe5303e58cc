//go:build deploy

package deploy

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// pod has the fields of a Pod that [kubelet] implements.
type pod struct {
	Metadata struct {
		Name, UID, DeletionTimestamp string
		Annotations                  map[string]string
	}
	Spec struct {
		RestartPolicy                 string
		TerminationGracePeriodSeconds int
		SecurityContext               struct{ RunAsUser, RunAsGroup, FSGroup int }
		InitContainers, Containers    []containerSpec
		Volumes                       []struct {
			Name                  string
			PersistentVolumeClaim *struct{ ClaimName string }
			Secret, DownwardAPI   *struct {
				SecretName  string
				DefaultMode os.FileMode
				Items       []struct {
					Path     string
					FieldRef struct{ FieldPath string }
				}
			}
		}
	}
	address string
}

type containerSpec struct {
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef struct{ Name, Key string }
		}
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	SecurityContext                             struct{ ReadOnlyRootFilesystem bool }
	StartupProbe, LivenessProbe, ReadinessProbe *probe
}

type probe struct {
	HTTPGet                                         struct{ Path, Port string }
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

func (p pod) path() string { return core + "/pods/" + p.Metadata.Name }

// field implements the downward API.
func (p pod) field(path string) string {
	if path == "metadata.name" {
		return p.Metadata.Name
	}
	return p.Metadata.Annotations[strings.TrimSuffix(strings.TrimPrefix(path, "metadata.annotations['"), "']")]
}

// volumes prepares the directories of a pod's volumes, and returns them by name. Like real volumes, they belong
// to root and the pod's fsGroup. A claim keeps its directory until it is deleted.
func (k *kubelet) volumes(p pod) (map[string]string, error) {
	dirs, group := map[string]string{}, p.Spec.SecurityContext.FSGroup
	for _, v := range p.Spec.Volumes {
		dir := filepath.Join(k.dir, p.Metadata.UID+v.Name)
		var files map[string][]byte
		var mode os.FileMode
		var err error
		switch {
		case v.PersistentVolumeClaim != nil:
			dir, err = k.claimDir(v.PersistentVolumeClaim.ClaimName)
		case v.Secret != nil:
			mode = v.Secret.DefaultMode
			files, err = k.api.secret(v.Secret.SecretName)
		case v.DownwardAPI != nil:
			mode, files = v.DownwardAPI.DefaultMode, map[string][]byte{}
			for _, item := range v.DownwardAPI.Items {
				files[item.Path] = []byte(p.field(item.FieldRef.FieldPath))
			}
		}
		if err != nil {
			return nil, err
		}
		err = volumeDir(dir, 0, group, os.ModeSetgid|0o775)
		for name, content := range files {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), content, mode))
		}
		if err != nil {
			return nil, err
		}
		dirs[v.Name] = dir
	}
	return dirs, nil
}

func (k *kubelet) claimDir(name string) (string, error) {
	var claim struct {
		Metadata struct{ UID, DeletionTimestamp string }
	}
	err := k.api.call("GET", core+"/persistentvolumeclaims/"+name, "", &claim)
	if claim.Metadata.DeletionTimestamp != "" {
		err = fmt.Errorf("the claim %s is being deleted", name)
	}
	return filepath.Join(k.dir, claim.Metadata.UID), err
}

// configure applies a container's specification to the image.
func (k *kubelet) configure(p pod, spec containerSpec, volumes map[string]string) (container, error) {
	c := k.image
	c.Env, c.Mounts = slices.Clone(c.Env), slices.Clone(c.Mounts)
	c.Address, c.Hostname, c.ReadOnly = p.address, p.Metadata.Name, spec.SecurityContext.ReadOnlyRootFilesystem
	c.UID, c.GID = p.Spec.SecurityContext.RunAsUser, p.Spec.SecurityContext.RunAsGroup
	if spec.Args != nil {
		c.Cmd = spec.Args
	}
	for _, m := range spec.VolumeMounts {
		c.Mounts = append(c.Mounts, mount{volumes[m.Name], m.MountPath, m.ReadOnly})
	}
	for _, env := range spec.Env {
		if path := env.ValueFrom.FieldRef.FieldPath; path != "" {
			env.Value = p.field(path)
		}
		if ref := env.ValueFrom.SecretKeyRef; ref.Name != "" {
			data, err := k.api.secret(ref.Name)
			if err != nil {
				return c, err
			}
			env.Value = string(data[ref.Key])
		}
		c.Env = append(c.Env, env.Name+"="+env.Value)
	}
	return c, nil
}
