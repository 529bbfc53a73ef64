# docker build -f deploy/docker/Dockerfile -t sluice .
# The compiler runs on the builder's own platform, so other architectures need no emulation.
FROM --platform=$BUILDPLATFORM golang:1.27.5 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# Without a value, the binary reports the number in internal/release, and the commit if the context contains .git.
ARG VERSION=
ARG TARGETARCH
RUN CGO_ENABLED=0 GOARCH=${TARGETARCH} go build -trimpath -pgo=cmd/sluice/cpu.pgo -tags grpcnotrace \
    -ldflags "-s -w -X main.version=${VERSION}" -o /out/sluice ./cmd/sluice && install -d -m 775 /out/lib/sluice

FROM gcr.io/distroless/static-debian13:nonroot
COPY --from=build /out/sluice /usr/local/bin/sluice
# A new volume takes its owner and mode from this directory. Group 0 may write, because OpenShift runs an arbitrary user in that group.
# COPY keeps the modes only of what is inside its source, so it copies the parent.
COPY --from=build --chown=65532:0 /out/lib /var/lib
USER 65532:65532
WORKDIR /var/lib/sluice
VOLUME /var/lib/sluice
ENV SLUICE_DATA_DIR=/var/lib/sluice SLUICE_LOG_FORMAT=json SLUICE_IN_CONTAINER=true
EXPOSE 8083 8093
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=3s --start-period=20s CMD ["/usr/local/bin/sluice", "doctor", "--health"]
ENTRYPOINT ["/usr/local/bin/sluice"]
CMD ["serve"]
