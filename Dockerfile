# A Caddy with DGate, and the Kubernetes controller, built from this checkout. See docs/install.md.
#
#   docker build -t dgate .
#   docker run -p 0.0.0.0:8080:8080 -v dgate-data:/data -v dgate-config:/config dgate
#
# To add Caddy plugins, list their Go modules, separated by spaces:
#
#   docker build -t dgate --build-arg XCADDY_WITH=github.com/caddy-dns/cloudflare .

# The compiler runs on the build platform and cross-compiles for the target. Only BuildKit sets these
# variables; without it, the image is for this machine.
FROM --platform=${BUILDPLATFORM:-linux} golang:1.27 AS build
ARG TARGETOS TARGETARCH
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# xcaddy.sh reads this from its environment. It is declared late, so that changing it keeps the downloads cached.
ARG XCADDY_WITH
# The last stage has no shell, so its writable directories are created here.
RUN GOOS=$TARGETOS GOARCH=$TARGETARCH ./xcaddy.sh release && mkdir -p /made/data /made/config /made/srv
RUN GOOS=$TARGETOS GOARCH=$TARGETARCH CGO_ENABLED=0 \
	go build -C controller -trimpath -ldflags='-w -s' -o /src/bin/dgate-controller ./cmd/dgate-controller

FROM gcr.io/distroless/static-debian13:nonroot
COPY --from=build --chown=nonroot:nonroot /made/ /
COPY --from=build /src/caddy /usr/bin/caddy
COPY --from=build /src/bin/dgate-controller /usr/bin/dgate-controller
COPY packaging/Caddyfile /etc/caddy/Caddyfile

# Caddy keeps its data, including certificates and DGate's store, in /data/caddy, and the last
# configuration in /config/caddy.
ENV XDG_DATA_HOME=/data XDG_CONFIG_HOME=/config
VOLUME /data /config
EXPOSE 80 443 443/udp 8080

# A numeric ID lets Kubernetes verify that the user is not root.
USER 65532:65532
WORKDIR /srv
ENTRYPOINT ["/usr/bin/caddy"]
CMD ["run", "--config", "/etc/caddy/Caddyfile", "--adapter", "caddyfile"]
