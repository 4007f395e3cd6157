# Debian 12 with the prerequisites of scripts/tools, for the workflow `debian`.
FROM rust:1.95.0-bookworm
COPY --from=golang:1.26-bookworm /usr/local/go /usr/local/go
COPY --from=mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/micromamba
# Debian 12 has Node.js 18, and some packages of the tests need 20.
COPY --from=node:20-bookworm-slim /usr/local /usr/local
ENV LANG=C.UTF-8 PATH=/usr/local/go/bin:$PATH

RUN rustup component add rustfmt clippy
# An installed Debian has these packages. The package lists stay, because scripts/tools reads them.
RUN apt-get update && apt-get install --yes --no-install-recommends kmod procps
# The checkout belongs to the runner's user, and the scripts run as root.
RUN git config --system safe.directory '*'
WORKDIR /src
