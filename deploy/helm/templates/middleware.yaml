{{- /* Not in crds/, which helm upgrade ignores. Of several releases, the one that created the CRD updates it. */}}
{{- if include "dgate.controller" . | fromJson }}
{{- $stored := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "middlewares.dgate.io" }}
{{- $owner := dig "metadata" "annotations" dict $stored }}
{{- if or (not $stored) (and (eq (get $owner "meta.helm.sh/release-name") .Release.Name) (eq (get $owner "meta.helm.sh/release-namespace") .Release.Namespace)) }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: middlewares.dgate.io
  annotations:
    # Deleting a CRD deletes all of its objects.
    helm.sh/resource-policy: keep
spec:
  group: dgate.io
  scope: Namespaced
  names: { kind: Middleware, listKind: MiddlewareList, plural: middlewares, singular: middleware }
  versions:
    - name: v1alpha1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          description: >-
            Policies and modules for the routes that name this object in an ExtensionRef filter, the Ingresses that
            name it in the annotation dgate.io/middleware, or all routes of a Gateway that names it in
            infrastructure.parametersRef. Errors appear in the status or the events of those objects.
          type: object
          required: [spec]
          properties:
            apiVersion: { type: string }
            kind: { type: string }
            metadata: { type: object }
            spec:
              description: The steps and settings.
              type: object
              properties:
                use:
                  description: >-
                    The steps, in order, as in the field use of a DGate route. Name a module as <ConfigMap>/<key> and
                    a secret as <Secret>/<key>, both in the namespace of this object.
                  type: array
                  maxItems: 32
                  items:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                edition:
                  description: The edition of the modules in use. With 2027, hooks get standard objects. The default is 2026.
                  type: integer
                  enum: [2026, 2027]
                public:
                  description: Whether routes with this Middleware need no guard under safeDefaults. The default is false.
                  type: boolean
                gateway:
                  description: Settings of the Gateway that names this Middleware in infrastructure.parametersRef.
                  type: object
                  properties:
                    safeDefaults:
                      description: >-
                        Whether the Gateway has DGate's safe defaults. Each route then needs a guard, or a Middleware
                        that is public. The default is false.
                      type: boolean
                    keepServing:
                      description: Whether an invalid edit keeps the last valid steps, and routes stay accepted while an object is missing.
                      type: boolean
                    trustedNamespaces:
                      description: >-
                        The namespaces whose Middlewares may use modules, plugins and the steps caddy and mirror.
                        These have no sandbox, and can read all secrets of the Gateway.
                      type: array
                      items: { type: string }
{{- end }}
{{- end }}
