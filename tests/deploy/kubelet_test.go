//go:build deploy

package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// kubelet runs the pods of the API server as [container]s, probes them, and reports their status. It also
// publishes the names of headless Services and their pods. Pods are known by their [podKey].
type kubelet struct {
	api      *kubernetes
	network  *network
	dir      string
	mayExit  sync.Map    // pods
	restarts atomic.Bool // whether a container that exits is restarted, and does not fail the test

	mu          sync.Mutex
	image, echo container
	latest      map[string]container // by pod
	pids        map[string]int       // by pod
	logs        map[string]*podLog   // by pod
	slices      []endpointSlice
	hidden      []string // pods whose names do not resolve
}

func startKubelet(api *kubernetes, network *network) *kubelet {
	t := api.t
	k := &kubelet{
		api:     api,
		network: network,
		image:   dgateImage(t),
		dir:     t.TempDir(),
		latest:  map[string]container{},
		pids:    map[string]int{},
		logs:    map[string]*podLog{},
	}

	k.serveLogs()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	stops := map[string]context.CancelFunc{} // by uid
	watch(api, "/api/v1/pods", func(pods []pod) {
		wanted := map[string]bool{}
		for _, p := range pods {
			wanted[p.Metadata.UID] = p.Metadata.DeletionTimestamp == ""
			if stops[p.Metadata.UID] == nil {
				stops[p.Metadata.UID] = k.admit(t.Context(), &running, p)
			}
		}

		for uid, stop := range stops {
			if !wanted[uid] {
				stop()
			}
		}
	})

	watch(api, "/apis/discovery.k8s.io/v1/endpointslices", func(all []endpointSlice) {
		k.publishNames(func() { k.slices = all })
	})
	return k
}

// admit runs a pod until the returned function is called.
func (k *kubelet) admit(test context.Context, running *sync.WaitGroup, p pod) context.CancelFunc {
	ctx, cancel := context.WithCancel(test)
	running.Go(func() {
		if err := k.runPod(ctx, p); err != nil && test.Err() == nil {
			k.api.t.Errorf("pod %s: %v", p.key(), err)
			k.report(ctx, p, "Running", false)
		}
		<-ctx.Done()
		// This fails if the API server has deleted the pod already.
		k.api.call(
			"DELETE", p.path(), fmt.Sprintf(`{"gracePeriodSeconds": 0, "preconditions": {"uid": %q}}`, p.Metadata.UID),
			nil,
		)
	})

	return cancel
}

// publishNames makes a change, and publishes the names that follow from it.
func (k *kubelet) publishNames(change func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	change()
	names := map[string]string{pebbleHost: testAddress}

	for _, s := range k.slices {
		if _, headless := s.Metadata.Labels["service.kubernetes.io/headless"]; !headless {
			continue
		}
		domain := s.service() + "." + s.Metadata.Namespace + ".svc.cluster.local"

		for _, e := range s.ready() {
			if slices.Contains(k.hidden, e.hostname) {
				continue
			}
			names[domain] += " " + e.address
			if e.hostname != "" {
				names[e.hostname+"."+domain] = e.address
			}
		}
	}

	if err := k.network.publish(names); err != nil {
		k.api.t.Error("kubelet: ", err)
	}
}

// hide sets the pods whose names do not resolve.
func (k *kubelet) hide(pods ...string) {
	k.publishNames(func() { k.hidden = pods })
}

// container returns the container that was started last for a pod of this name.
func (k *kubelet) container(pod string) container {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.latest[pod]
}

// pid returns the process id of that container.
func (k *kubelet) pid(pod string) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.pids[pod]
}

// schedule waits for a pod's volumes and binds it to the node. It returns false if the pod is deleted first.
func (k *kubelet) schedule(ctx context.Context, p pod) (volumes map[string]string, ok bool) {
	binding := fmt.Sprintf(`{"metadata": {"name": %q, "uid": %q}, "target": {"name": "machine"}}`,
		p.Metadata.Name, p.Metadata.UID)
	tries := 0
	ok = retry(ctx, func() (err error) {
		if volumes, err = k.volumes(p); err == nil {
			err = k.api.call("POST", p.path()+"/binding", binding, nil)
		}
		tries++
		if err != nil && tries%30 == 0 {
			k.api.t.Logf("pod %s is pending: %v", p.key(), err)
		}
		return err
	})

	return volumes, ok
}

func (k *kubelet) runPod(ctx context.Context, p pod) (err error) {
	volumes, ok := k.schedule(ctx, p)
	if !ok {
		return nil
	}
	if p.address, err = k.network.add(); err != nil {
		return err
	}
	defer k.network.remove(p.address)

	// The conformance suite waits for this pod, although only its UDP tests use it.
	if strings.Contains(p.Spec.Containers[0].Image, "coredns") {
		k.report(ctx, p, "Running", true)
		return nil
	}

	k.report(ctx, p, "Running", false)
	for {
		phase, err := k.runContainers(ctx, p, volumes)
		if err != nil || ctx.Err() != nil {
			return err
		}

		restart := false
		if p.Spec.RestartPolicy == "Always" {
			phase, restart = "Running", k.restarts.Load()
			if _, expected := k.mayExit.LoadAndDelete(p.key()); !expected && !restart {
				return errors.New("its container has exited")
			}
		}

		k.report(ctx, p, phase, false)
		if !restart || !pause(ctx, 2*time.Second) {
			<-ctx.Done()
			return nil
		}
	}
}

// runContainers runs the containers one after the other, and returns the pod's phase.
func (k *kubelet) runContainers(ctx context.Context, p pod, volumes map[string]string) (string, error) {
	for _, spec := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		c, err := k.configure(p, spec, volumes)
		if err != nil {
			return "", err
		}

		process, err := startProcess(c.command(), k.openLog(p))
		if err != nil {
			return "", err
		}
		k.mu.Lock()
		k.latest[p.key()], k.pids[p.key()] = c, process.cmd.Process.Pid
		k.mu.Unlock()
		if err := k.supervise(ctx, p, spec, process); err != nil || ctx.Err() != nil || process.err != nil {
			return "Failed", err
		}
	}

	return "Succeeded", nil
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
			return k.terminate(p, spec, process)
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

		started = started || passed
		if !started {
			continue
		}
		if passed, failed := readiness(); (passed && !ready) || (failed && ready) {
			ready = passed
			k.report(ctx, p, "Running", ready)
		}
	}
}

func (k *kubelet) terminate(p pod, spec containerSpec, process *process) error {
	test := k.api.t.Context()
	pause(test, time.Duration(spec.Lifecycle.PreStop.Sleep.Seconds)*time.Second)
	if test.Err() != nil || spec.isEcho() { // which has no graceful shutdown
		process.stop(0)
		return nil
	}
	return process.stop(time.Duration(p.Spec.TerminationGracePeriodSeconds) * time.Second)
}

// report sets a pod's status, as soon as the API server is up.
func (k *kubelet) report(ctx context.Context, p pod, phase string, ready bool) {
	address := ""
	if p.address != "" {
		address = fmt.Sprintf(`"podIP": %[1]q, "podIPs": [{"ip": %[1]q}],`, p.address)
	}
	status := fmt.Sprintf(`{"metadata": {"uid": %q}, "status": {"phase": %q, %s
		"conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}]}}`, p.Metadata.UID,
		phase, address, map[bool]string{true: "True", false: "False"}[ready], time.Now().UTC().Format(time.RFC3339))
	retry(ctx, func() error { return k.api.call("PATCH", p.path()+"/status", status, nil) })
}
