# Build from the repository's root: docker build -f deploy/Dockerfile -t varve .
# The image for tests, with Postgres:  docker build -f deploy/Dockerfile --target dev -t varve-dev .
#
# Only this first stage runs commands, and it runs on the builder's own processor. So --platform linux/arm64 needs no
# emulator. The builder before BuildKit sets neither BUILDPLATFORM nor TARGETARCH, and builds for its own machine.
FROM --platform=${BUILDPLATFORM:-linux} golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .

# Volumes of earlier images belong to 999:999, so the user keeps these numbers.
RUN mkdir -p /image/etc /image/volume /image/dev \
 && mkdir -m 1777 /image/dev/varve \
 && printf '%s\n' root:x:0:0::/root:/bin/sh varve:x:999:999::/var/lib/varve:/bin/sh > /image/etc/passwd \
 && printf '%s\n' root:x:0: varve:x:999: > /image/etc/group

# The SDKs of Azure and Google link Apache Arrow and gRPC, which Varve does not call. These tags leave out Arrow's own
# JSON library and gRPC's tracing, from the notices too.
ENV GOFLAGS=-tags=arrow_json_stdlib,grpcnotrace

# Without VERSION, the version is the commit. .dockerignore lets only the refs of .git in, and git wants a directory
# for objects beside them. Inlining in SDKs, parsers, the commands and the console would add over 2 MB.
ARG VERSION
ARG TARGETARCH
RUN if [ -z "$VERSION" ] && [ -d .git ]; then mkdir -p .git/objects .git/refs; VERSION=$(git rev-parse --short=8 HEAD); fi; \
    CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -buildvcs=false \
      $(printf ' -gcflags=github.com/%s/...=-l' apache aws Azure AzureAD bufbuild minio pelletier spf13) \
      $(printf ' -gcflags=github.com/%s/...=-l' golang-migrate google/s2a-go googleapis lib/pq) \
      $(printf ' -gcflags=%s/...=-l' cloud.google.com go.opentelemetry.io go.yaml.in) \
      $(printf ' -gcflags=google.golang.org/%s/...=-l' api grpc) \
      $(printf ' -gcflags=varve/%s/...=-l' console internal/admin internal/cli) \
      -ldflags "-s -w -X main.version=$VERSION" -o /varve ./cmd/varve
RUN GOARCH=$TARGETARCH bash deploy/packages/notices.sh ./cmd/varve > /THIRD_PARTY_NOTICES

# One container for application tests (docs/development.md). Of its base it uses the programs of Postgres, and
# nss_wrapper for a uid without a name. Any uid can write to its volume.
FROM postgres:17 AS dev
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /image/dev /var/lib
COPY --from=build /varve /usr/local/bin/varve
COPY --from=build /THIRD_PARTY_NOTICES /usr/share/doc/varve/
USER 999:999
VOLUME /var/lib/varve
EXPOSE 8081 9092 9644 19092
# For docker exec: the address that 9092 advertises may exist only outside of the container.
ENV VARVE_BROKERS=127.0.0.1:19092
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=1s --timeout=5s --start-period=10m CMD ["varve", "healthcheck"]
# The container's arguments are further flags, and the last value of a flag counts.
ENTRYPOINT ["varve", "dev", "--data=/var/lib/varve", "--expose", "--advertise=127.0.0.1", "--internal-listen=:19092"]
CMD []

# The last stage is the default target. BusyBox has the shell that varve.metadata.password.command needs.
FROM busybox:1.37 AS broker
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /image/etc /etc
COPY --from=build --chown=999:999 /image/volume /var/lib/varve
COPY --from=build /varve /usr/local/bin/varve
COPY --from=build /THIRD_PARTY_NOTICES /usr/share/doc/varve/
USER varve
VOLUME /var/lib/varve
EXPOSE 8081 9092 9644
# After a crash a broker checks its logs before it serves. Failures do not count in that time.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10m CMD ["varve", "healthcheck"]
# An image cannot set its grace period, and Docker's 10 s are below varve.shutdown.timeout.ms: use --stop-timeout 60.
ENTRYPOINT ["varve"]
CMD ["broker"]
