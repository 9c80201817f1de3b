# A minimal image that runs Meridian as an unprivileged user. From the repository root:
#
#   docker build -f docs/samples/container/Dockerfile -t meridian .
#   docker run -d --name meridian -p 127.0.0.1:7233:7233 -p 127.0.0.1:9090:9090 -v meridian:/var/lib/meridian meridian
FROM rust:1.95-slim-bookworm AS build
# SQLite and parts of the TLS library need a C toolchain.
RUN apt-get update && apt-get install --yes --no-install-recommends cmake g++ make && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
RUN cargo build --locked --profile dist --package meridian
# Copied below with the runtime user as owner, so that a mounted volume inherits that owner.
RUN mkdir /state

FROM gcr.io/distroless/cc-debian12:nonroot
COPY --from=build /source/target/dist/meridian /usr/local/bin/meridian
COPY --from=build --chown=nonroot:nonroot /state /var/lib/meridian
COPY docs/samples/container/node.yaml /etc/meridian/meridian.yaml
VOLUME /var/lib/meridian
WORKDIR /var/lib/meridian
EXPOSE 7233 9090
# This call reads the database. If the frontend requires client certificates, set TEMPORAL_TLS_*.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["meridian", "namespace", "list", "--output", "json"]
# The server drains for up to 20 s on SIGTERM. Stop it with `docker stop --time 30`.
STOPSIGNAL SIGTERM
ENTRYPOINT ["meridian"]
CMD ["server", "--config", "/etc/meridian/meridian.yaml"]
