# The image for `rumormill run --engine kubernetes`. Build it with: podman build --tag REGISTRY/rumormill .
FROM docker.io/library/rust:1-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo install --locked --path crates/apps/rumormill --root /install

# .ci/checks/kubernetes.sh reads the path, the user and the entry point from the following lines.
FROM docker.io/library/debian:bookworm-slim
COPY --from=build /install/bin/rumormill /usr/local/bin/rumormill
USER 65532:65532
ENTRYPOINT ["rumormill"]
