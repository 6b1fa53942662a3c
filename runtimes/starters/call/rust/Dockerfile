FROM public.ecr.aws/docker/library/rust:1-slim AS build
WORKDIR /build
# The crates are compiled first, so that a change of the code finds them in the layer cache.
COPY Cargo.* ./
RUN mkdir src && touch src/lib.rs && cargo build --release && cargo clean --release -p function && rm -r src
COPY src src
# A static program needs no base image.
RUN cargo rustc --release -- -C target-feature=+crt-static

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /build/target/release/function /
CMD ["/function"]
