# Debian 12 with the prerequisites of scripts/tools, for the workflow `debian`.
FROM rust:1.100.1-bookworm
COPY --from=golang:1.27-bookworm /usr/local/go /usr/local/go
COPY --from=mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/micromamba
# The languages of the tested clients. Those of Debian 12 are too old.
RUN micromamba create --yes --prefix /opt/languages --override-channels --channel conda-forge \
  python=3.15 nodejs=26 openjdk=25 maven=3.10
ENV LANG=C.UTF-8 PATH=/usr/local/go/bin:/opt/languages/bin:$PATH

RUN rustup component add rustfmt clippy
# An installed Debian has these packages. The package lists stay, because scripts/tools reads them.
RUN apt-get update && apt-get install --yes --no-install-recommends kmod procps
# The checkout belongs to the runner's user, and the scripts run as root.
RUN git config --system safe.directory '*'
WORKDIR /src
