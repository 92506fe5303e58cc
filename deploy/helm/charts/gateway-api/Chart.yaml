# A chart of its own, because Helm has no other condition for crds/. packaging/crds fills that directory.
apiVersion: v2
name: gateway-api
description: The CRDs of the Kubernetes Gateway API that DGate's controller reads
home: https://gateway-api.sigs.k8s.io
version: 0.0.0
