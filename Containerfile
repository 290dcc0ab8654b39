# The image for `rumormill run --on fleet --engine kubernetes`. Build it with: podman build --tag REGISTRY/rumormill .
FROM docker.io/library/rust:1-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo install --locked --path crates/apps/rumormill --root /install

FROM docker.io/library/debian:bookworm-slim
COPY --from=build /install/bin/rumormill /usr/local/bin/rumormill
USER 65532:65532
ENTRYPOINT ["rumormill"]
