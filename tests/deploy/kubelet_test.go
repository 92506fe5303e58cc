//go:build deploy

package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// kubelet runs the pods of the API server as [container]s, probes them, and reports their status. It also
// publishes the names of the pods behind headless Services.
type kubelet struct {
	api     *kubernetes
	network *network
	image   container
	dir     string
	logs    map[string]string // by pod name
	mayExit sync.Map          // pod names

	mu     sync.Mutex
	latest map[string]container // by pod name
	hidden []string             // pods whose names do not resolve
}

func startKubelet(api *kubernetes, network *network) *kubelet {
	t := api.t
	k := &kubelet{
		api:     api,
		network: network,
		image:   dgateImage(t),
		dir:     t.TempDir(),
		latest:  map[string]container{},
		logs:    map[string]string{},
	}
	for _, name := range []string{"", "dgate-0", "dgate-1", "dgate-2", "dgate-3", "dgate-4"} {
		k.logs[name] = logFile(t, cmp.Or(name, "other pods"))
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	ctx := t.Context()
	running.Go(func() {
		deleted := map[string]context.CancelFunc{} // by uid
		for tick := time.Tick(250 * time.Millisecond); ctx.Err() == nil; <-tick {
			var list struct{ Items []pod }
			if err := errors.Join(api.call("GET", core+"/pods", "", &list), k.publishNames()); err != nil {
				t.Log("kubelet: ", err)
			}
			for _, p := range list.Items {
				if deleted[p.Metadata.UID] == nil {
					deleted[p.Metadata.UID] = k.admit(ctx, &running, p)
				}
				if p.Metadata.DeletionTimestamp != "" {
					deleted[p.Metadata.UID]()
				}
			}
		}
	})
	return k
}

// admit runs a pod until the returned function is called.
func (k *kubelet) admit(test context.Context, running *sync.WaitGroup, p pod) context.CancelFunc {
	ctx, cancel := context.WithCancel(test)
	running.Go(func() {
		if err := k.runPod(ctx, p); err != nil && test.Err() == nil {
			k.api.t.Errorf("pod %s: %v", p.Metadata.Name, err)
		}
		// This fails if the API server has deleted the pod already.
		k.api.call(
			"DELETE", p.path(), fmt.Sprintf(`{"gracePeriodSeconds": 0, "preconditions": {"uid": %q}}`, p.Metadata.UID),
			nil,
		)
	})
	return cancel
}

func (k *kubelet) publishNames() error {
	peers, err := k.api.endpoints("kubernetes.io/service-name=dgate-peers,service.kubernetes.io/headless")
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	names := map[string]string{}
	for _, e := range peers {
		if !slices.Contains(k.hidden, e.hostname) {
			names[e.hostname+".dgate-peers."+namespace+".svc.cluster.local"] = e.address
		}
	}
	return k.network.publish(names)
}

// hide sets the pods whose names do not resolve.
func (k *kubelet) hide(pods ...string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.hidden = pods
}

// container returns the container that was started last for a pod of this name.
func (k *kubelet) container(pod string) container {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.latest[pod]
}

func (k *kubelet) runPod(ctx context.Context, p pod) error {
	// The scheduler waits for the pod's claims.
	volumes, err := k.volumes(p)
	for tick := time.Tick(time.Second); err != nil; <-tick {
		if ctx.Err() != nil {
			return nil
		}
		k.api.t.Logf("pod %s is pending: %v", p.Metadata.Name, err)
		volumes, err = k.volumes(p)
	}
	if err := k.api.call(
		"POST", p.path()+"/binding",
		fmt.Sprintf(`{"metadata": {"name": %q}, "target": {"name": "machine"}}`, p.Metadata.Name), nil,
	); err != nil {
		return err
	}
	if p.address, err = k.network.add(); err != nil {
		return err
	}
	defer k.network.remove(p.address)
	k.report(p, "Running", false)
	phase := "Succeeded"
	for _, spec := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		c, err := k.configure(p, spec, volumes)
		if err != nil {
			return err
		}
		k.mu.Lock()
		k.latest[p.Metadata.Name] = c
		k.mu.Unlock()
		process, err := c.start(cmp.Or(k.logs[p.Metadata.Name], k.logs[""]))
		if err != nil {
			return err
		}
		if err := k.supervise(ctx, p, spec, process); err != nil || ctx.Err() != nil {
			return err
		}
		if process.err != nil {
			phase = "Failed"
			break
		}
	}
	// Instead of a restart, an exit fails the test unless that expects it.
	if p.Spec.RestartPolicy == "Always" {
		phase = "Running"
		if _, expected := k.mayExit.LoadAndDelete(p.Metadata.Name); !expected {
			return errors.New("its container has exited")
		}
	}
	k.report(p, phase, false)
	<-ctx.Done()
	return nil
}

// supervise probes a container until it exits, or stops it when ctx is done. It is an error if Kubernetes
// would have to kill it.
func (k *kubelet) supervise(ctx context.Context, p pod, spec containerSpec, process *process) error {
	started, ready := false, false
	startup, liveness, readiness := spec.prober(p, spec.StartupProbe), spec.prober(p, spec.LivenessProbe), spec.prober(
		p, spec.ReadinessProbe,
	)
	for tick := time.Tick(time.Second); ; {
		select {
		case <-process.exited:
			return nil
		case <-ctx.Done():
			if k.api.t.Context().Err() != nil {
				return process.stop(0)
			}
			return process.stop(time.Duration(p.Spec.TerminationGracePeriodSeconds) * time.Second)
		case <-tick:
		}
		current := liveness
		if !started {
			current = startup
		}
		passed, failed := current()
		if failed {
			process.stop(0)
			return errors.New("its startup or liveness probe failed")
		}
		if started = started || passed; !started {
			continue
		}
		if passed, failed := readiness(); passed && !ready || failed && ready {
			ready = passed
			k.report(p, "Running", ready)
		}
	}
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
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(probe.TimeoutSeconds)*time.Second)
		defer cancel()
		for _, port := range s.Ports {
			url := fmt.Sprintf("http://%s:%d%s", p.address, port.ContainerPort, probe.HTTPGet.Path)
			if port.Name == probe.HTTPGet.Port && request(ctx, "GET", url, nil, "", nil) == nil {
				failures = 0
				return true, false
			}
		}
		failures++
		return false, failures >= probe.FailureThreshold
	}
}

func (k *kubelet) report(p pod, phase string, ready bool) {
	status := fmt.Sprintf(`{"status": {"phase": %q, "podIP": %[2]q, "podIPs": [{"ip": %[2]q}],
		"conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}]}}`,
		phase, p.address, map[bool]string{true: "True", false: "False"}[ready], time.Now().UTC().Format(time.RFC3339))
	if err := k.api.call("PATCH", p.path()+"/status", status, nil); err != nil {
		k.api.t.Log("kubelet: ", err)
	}
}
