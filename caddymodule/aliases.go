package caddymodule

import (
	_ "github.com/dgate-io/caddy-dgate/caddymodule/command" // caddy dgate
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/cluster"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/storage"
)

// Aliases for the options and modules that are defined in subpackages.
type (
	// Certificates is the certificates option.
	Certificates = certs.Certificates
	// Cluster is the cluster option.
	Cluster = cluster.Cluster
	// ClusterTLS is the tls option of a cluster.
	ClusterTLS = cluster.TLS
	// Manager is the module tls.get_certificate.dgate.
	Manager = certs.Manager
	// Permission is the module tls.permission.dgate.
	Permission = certs.Permission
	// Storage is the module caddy.storage.dgate.
	Storage = storage.Storage
)
