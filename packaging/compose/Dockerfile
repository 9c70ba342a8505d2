# Builds millstream from this checkout for the quickstart. The release image is built by .ci/package.
FROM rust:1.95-bookworm AS build
COPY . /src
RUN cargo install --locked --no-default-features --path /src/crates/engine --root /usr/local

FROM debian:bookworm-slim
COPY --from=build /usr/local/bin/millstream /usr/bin/millstream
RUN install -d -o 65532 -g 65532 /millstream
USER 65532:65532
WORKDIR /millstream
ENTRYPOINT ["millstream"]
CMD ["run", "-c", "millstream.toml"]
