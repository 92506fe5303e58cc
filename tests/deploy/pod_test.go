//go:build deploy

package deploy

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// pod has the fields of a Pod that [kubelet] implements.
type pod struct {
	Metadata objectMeta
	Spec     struct {
		RestartPolicy, ServiceAccountName string
		TerminationGracePeriodSeconds     int
		SecurityContext                   struct{ RunAsUser, RunAsGroup, FSGroup int }
		InitContainers, Containers        []containerSpec
		Volumes                           []podVolume
	}
	address string
}

type containerSpec struct {
	Image         string
	Command, Args []string
	Env           []struct {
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
		Name, MountPath, SubPath string
		ReadOnly                 bool
	}
	Lifecycle struct {
		PreStop struct{ Sleep struct{ Seconds int } }
	}
	SecurityContext                             struct{ ReadOnlyRootFilesystem bool }
	StartupProbe, LivenessProbe, ReadinessProbe *probe
}

type probe struct {
	HTTPGet, TCPSocket struct {
		Path string
		Port any // a name or a number
	}
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

func (p pod) core() string { return "/api/v1/namespaces/" + p.Metadata.Namespace }
func (p pod) path() string { return p.core() + "/pods/" + p.Metadata.Name }
func (p pod) key() string  { return podKey(p.Metadata.Namespace, p.Metadata.Name) }

// podKey is how tests name a pod: "name" in the release's namespace, and "name.namespace" elsewhere.
func podKey(ns, name string) string { return strings.TrimSuffix(name+"."+ns, "."+namespace) }

// field implements the downward API.
func (p pod) field(path string) string {
	switch path {
	case "metadata.name":
		return p.Metadata.Name
	case "metadata.namespace":
		return p.Metadata.Namespace
	case "status.podIP":
		return p.address
	}
	return p.Metadata.Annotations[strings.TrimSuffix(strings.TrimPrefix(path, "metadata.annotations['"), "']")]
}

func (s containerSpec) isEcho() bool { return strings.Contains(s.Image, "echo-basic") }

// pull returns the defaults of a container's image.
func (k *kubelet) pull(spec containerSpec) (container, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case spec.isEcho():
		return k.echo, nil
	case strings.Contains(spec.Image, "dgate"):
		return k.image, nil
	}
	return container{}, fmt.Errorf("there is no image %s, only DGate's and %s", spec.Image, echoImage)
}

// configure applies a container's specification to its image.
func (k *kubelet) configure(p pod, spec containerSpec, volumes map[string]string) (container, error) {
	c, err := k.pull(spec)
	if err != nil {
		return c, err
	}

	c.Env = append(slices.Clone(c.Env), "KUBERNETES_SERVICE_HOST="+testAddress, "KUBERNETES_SERVICE_PORT="+apiPort)
	c.Mounts = slices.Clone(c.Mounts)
	c.Address, c.Hostname, c.ReadOnly = p.address, p.Metadata.Name, spec.SecurityContext.ReadOnlyRootFilesystem
	c.UID, c.GID = cmp.Or(p.Spec.SecurityContext.RunAsUser, c.UID), cmp.Or(p.Spec.SecurityContext.RunAsGroup, c.GID)
	if spec.Command != nil {
		c.Entrypoint, c.Cmd = spec.Command, nil
	}
	if spec.Args != nil {
		c.Cmd = spec.Args
	}

	for _, m := range spec.VolumeMounts {
		c.Mounts = append(c.Mounts, mount{filepath.Join(volumes[m.Name], m.SubPath), m.MountPath, m.ReadOnly})
	}
	for _, env := range spec.Env {
		if path := env.ValueFrom.FieldRef.FieldPath; path != "" {
			env.Value = p.field(path)
		}
		if ref := env.ValueFrom.SecretKeyRef; ref.Name != "" {
			data, err := k.secretOf(p, ref.Name)
			if err != nil {
				return c, err
			}
			env.Value = string(data[ref.Key])
		}
		c.Env = append(c.Env, env.Name+"="+env.Value)
	}

	return c, nil
}

// prober returns a function that runs a probe when it is due. failed means that the threshold is reached.
func (s containerSpec) prober(p pod, probe *probe) func() (passed, failed bool) {
	var due time.Time
	failures := 0
	return func() (passed, failed bool) {
		if probe == nil || time.Now().Before(due) {
			return probe == nil, false
		}
		due = time.Now().Add(time.Duration(probe.PeriodSeconds) * time.Second)
		if s.runProbe(p, probe) == nil {
			failures = 0
			return true, false
		}
		failures++
		return false, failures >= probe.FailureThreshold
	}
}

func (s containerSpec) runProbe(p pod, probe *probe) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(probe.TimeoutSeconds)*time.Second)
	defer cancel()
	port := cmp.Or(probe.HTTPGet.Port, probe.TCPSocket.Port)
	for _, named := range s.Ports {
		if named.Name == port {
			port = named.ContainerPort
		}
	}

	address := fmt.Sprint(p.address, ":", port)
	if probe.HTTPGet.Port != nil {
		return request(ctx, "GET", "http://"+address+probe.HTTPGet.Path, nil, "", nil)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}

	return conn.Close()
}
