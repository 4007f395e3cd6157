# The images of Aryavarth KVS. They contain only static programs, without a shell.
#
#   docker build --tag localhost/aryavarth/kvs-server:0.10.0 .
#   docker build --tag localhost/aryavarth/kvs-operator:0.10.0 --target kvs-operator .
#
# scripts/images uses this file too, and replaces the first stage by programs that it has built on the host.
ARG RUST_IMAGE=rust:1.100-bookworm
FROM ${RUST_IMAGE} AS build
WORKDIR /src
COPY . .
# The commit that --version shows.
ARG KVS_COMMIT
RUN scripts/programs /programs && scripts/image-files /programs /image && rm -r target

FROM scratch AS kvs-operator
COPY --from=build /image/kvs-operator /
LABEL org.opencontainers.image.title="Aryavarth KVS operator" \
      org.opencontainers.image.description="Reconciles KvsStore resources on Kubernetes" \
      org.opencontainers.image.licenses=Apache-2.0 org.opencontainers.image.vendor=Aryavarth
ENV PATH=/
USER 65532:65532
ENTRYPOINT ["/kvs-operator"]

FROM scratch AS kvs-server
COPY --from=build /image/kvs-server /
LABEL org.opencontainers.image.title="Aryavarth KVS server" \
      org.opencontainers.image.description="A persistent key-value store: the server and its command line" \
      org.opencontainers.image.licenses=Apache-2.0 org.opencontainers.image.vendor=Aryavarth
# The defaults are in a file, because flags, variables and the operator's own file all take precedence over it.
ENV PATH=/ KVS_CONFIG=/etc/kvs.yaml
VOLUME /data
WORKDIR /data
USER 65532:65532
EXPOSE 4000 9090
ENTRYPOINT ["/kvs-server"]
