# docker build -f deploy/docker/Dockerfile -t sluice .
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# Without a value, the binary reports the number in internal/release, and the commit if the context contains .git.
ARG VERSION=
RUN CGO_ENABLED=0 go build -trimpath -pgo=cmd/sluice/cpu.pgo -tags grpcnotrace \
    -ldflags "-s -w -X main.version=${VERSION}" -o /out/sluice ./cmd/sluice && mkdir /out/data

FROM gcr.io/distroless/static-debian12:nonroot
COPY --from=build /out/sluice /usr/local/bin/sluice
# A volume takes its owner from the folder that the image has in its place.
COPY --from=build --chown=65532:65532 /out/data /var/lib/sluice
USER 65532:65532
WORKDIR /var/lib/sluice
VOLUME /var/lib/sluice
ENV SLUICE_DATA_DIR=/var/lib/sluice SLUICE_LOG_FORMAT=json
EXPOSE 8083 8093
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=3s --start-period=20s CMD ["/usr/local/bin/sluice", "doctor", "--health"]
ENTRYPOINT ["/usr/local/bin/sluice"]
CMD ["serve"]
