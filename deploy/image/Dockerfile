# From the repository root:
#
#   docker build -f deploy/image/Dockerfile -t meridian .
#
# docs/guides/containers.md shows how to package an existing binary instead.
ARG ROOTFS=compiled

FROM docker.io/library/rust:1.100-bookworm AS compiled
RUN rustup component add llvm-tools
WORKDIR /source
COPY . .
RUN cargo xtask dist --image --out /

FROM scratch AS prebuilt
COPY meridian-rootfs /meridian-rootfs

FROM ${ROOTFS} AS rootfs

FROM scratch
COPY --from=rootfs /meridian-rootfs /
# An empty folder. A new volume inherits its owner.
COPY --from=rootfs --chown=1000:1000 /meridian-rootfs/etc/temporal /var/lib/meridian
ENV PATH=/usr/bin BIND_ON_IP=0.0.0.0 SQLITE_TMPDIR=/var/lib/meridian
USER 1000:1000
# Compose files for Temporal's image give paths relative to this folder.
WORKDIR /etc/temporal
VOLUME /var/lib/meridian
EXPOSE 7233 7243
ENTRYPOINT ["meridian"]
CMD ["server", "--from-env"]
