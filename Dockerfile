# Builds and runs ZkEnsemble on a system that is not Debian-like. There, `make quickstart`, `make demo` and `make deploy` use the stage `tools`.
# Without make, this runs three members:
#
#   docker build -t zkensemble . && docker run --rm -it -p 127.0.0.1:2181-2183:2181-2183 zkensemble
#
# The images for a cluster come from `make deploy` or `make image`.
ARG BASE=docker.io/library/rust:1.95-bookworm

FROM $BASE AS tools
RUN apt-get update && apt-get install -y --no-install-recommends python3 socat && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY rust-toolchain.toml .
RUN rustup toolchain install --no-self-update
# Another user owns a mounted checkout.
RUN git config --system safe.directory '*'
ENV CARGO_TARGET_DIR=/build/target ZKE_CACHE=/build/cache

FROM tools
COPY . .
RUN make programs
EXPOSE 2181-2183
CMD ["packaging/forward.sh", "make", "quickstart"]
