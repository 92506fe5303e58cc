package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/klog/v2"
	"sigs.k8s.io/yaml"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/reconcile"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

const probeAddress = ":8082"

// run runs the controller and its probes until a signal arrives.
func run(flags *pflag.FlagSet, args []string) error {
	options, err := parseOptions(flags, args)
	if err != nil {
		return err
	}

	// The heap is mostly cached objects, and the process mostly idle, so more frequent collections cost little.
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(40)
	}

	options.Log = slog.New(slog.NewJSONHandler(os.Stderr, nil))
	klog.SetSlogLogger(options.Log)
	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(
		clientcmd.NewDefaultClientConfigLoadingRules(),
		nil, // no overrides
	)

	config, err := loader.ClientConfig()
	if err != nil {
		return fmt.Errorf("run in a pod with a service account, or set KUBECONFIG: %w", err)
	}

	controller, err := reconcile.New(config, options)
	if err != nil {
		return err
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return controller.Run(ctx) })
	group.Go(func() error { return serveProbes(ctx, controller) })
	return group.Wait()
}

// parseOptions reads the options of the "run" command from its flags and the environment, and checks them.
func parseOptions(flags *pflag.FlagSet, args []string) (opts reconcile.Options, err error) {
	flags.StringVar(&opts.ControllerName, "controller-name", "", "controller of the GatewayClasses and IngressClasses")
	adminService := flags.String(
		"admin-service", "", "namespace/name of the Service whose port admin leads to the nodes",
	)
	flags.IntVar(
		&opts.SparePorts, "ports", 16, "how many ports the nodes have from 10000 (HTTP), and from 11000 (HTTPS)",
	)
	flags.BoolVar(
		&opts.ClientCertificates, "client-certificates", false,
		"support tls.frontend; the HTTPS sites of the nodes need the option client_certificates",
	)
	serviceType := flags.String("service-type", "LoadBalancer", "type of the Gateways' Services")
	serviceJSON := flags.String(
		"service", "{}", "annotations and fields of the spec of the Gateways' Services, as JSON",
	)

	if err := flags.Parse(args); err != nil {
		return opts, err
	}

	if err := yaml.UnmarshalStrict([]byte(*serviceJSON), &opts.ServiceSettings); err != nil {
		return opts, fmt.Errorf("--service: %w", err)
	}

	opts.AdminSecret = os.Getenv("DGATE_ADMIN_SECRET")
	namespace, name, _ := strings.Cut(*adminService, "/")
	opts.AdminService = object.Ref{Kind: "Service", Namespace: namespace, Name: name}
	opts.ServiceType = corev1.ServiceType(*serviceType)
	opts.AdminToken = strings.TrimSpace(os.Getenv("DGATE_ADMIN_TOKEN"))

	switch {
	case flags.NArg() > 0:
		err = fmt.Errorf("unexpected argument %q: run takes only flags", flags.Arg(0))
	case opts.ControllerName == "":
		err = errors.New("--controller-name is required: give the controllerName of the GatewayClass")
	case namespace == "" || name == "":
		err = errors.New("--admin-service must be a namespace and a name, such as dgate/dgate-admin")
	case opts.SparePorts < 1 || opts.SparePorts > translate.MaxSparePorts:
		err = fmt.Errorf("--ports must be between 1 and %d", translate.MaxSparePorts)
	case !slices.Contains([]string{"LoadBalancer", "NodePort", "ClusterIP"}, *serviceType):
		err = errors.New("--service-type must be LoadBalancer, NodePort or ClusterIP")
	case opts.AdminToken == "":
		err = errors.New("set DGATE_ADMIN_TOKEN to a token that may write in all namespaces")
	}
	return opts, err
}

// serveProbes serves the liveness and readiness probes and the metrics, until ctx ends.
func serveProbes(ctx context.Context, controller *reconcile.Controller) error {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if !controller.Ready() {
			http.Error(w, "not all objects have been read: see the log", http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		const name = "dgate_controller_last_sync_timestamp_seconds"
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		fmt.Fprintf(w, "# HELP %s When this replica last found all nodes up to date.\n", name)
		fmt.Fprintf(w, "# TYPE %s gauge\n%[1]s %d\n", name, controller.LastSyncUnix()) //nolint:gosec // it is a number
	})

	server := &http.Server{Addr: probeAddress, Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	context.AfterFunc(ctx, func() { server.Close() })
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
