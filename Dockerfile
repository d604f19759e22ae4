# Builds the images `agentstate-server` and `agentstate-cli` (targets of the same names) from package-lock.json:
#   docker build --target agentstate-server -t agentstate-server .
# To use another package registry, pass its settings as secrets, which are not stored in a layer:
#   docker build --secret id=npmrc,src=$HOME/.npmrc --secret id=ca,src=/etc/ssl/certs/ca-certificates.crt …
ARG NODE_IMAGE=node:24-bookworm-slim

FROM ${NODE_IMAGE} AS build
WORKDIR /app
ENV NPM_CONFIG_USERCONFIG=/run/secrets/npmrc NODE_EXTRA_CA_CERTS=/run/secrets/ca
COPY package.json package-lock.json .npmrc ./
RUN --mount=type=secret,id=npmrc --mount=type=secret,id=ca npm ci --no-update-notifier
# This stage has few layers, because engines without a layered file system copy all files for each layer. .dockerignore
# selects the input; /image contains the output with its final paths.
COPY . .
RUN node tools/run.mjs program \
 && node tools/runner/store-code.mjs \
 && mkdir -p /image/app/dist /image/data \
 && mv dist/program /image/app/dist/ \
 && mv LICENSE bin /image/app/

FROM ${NODE_IMAGE} AS program
ARG VERSION=0.4.0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="AgentState" \
      org.opencontainers.image.description="A clustered, multi-region state store for AI agents, with live watches" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
ENV NODE_ENV=production DATA_DIR=/data
COPY --from=build /image/app /app
# The user is numeric, so that orchestrators can verify that it isn't root. All folders except /data may be read-only.
COPY --from=build --chown=10001:10001 /image/data /data
WORKDIR /app
USER 10001:10001
VOLUME /data
# This variable and the Node flags must match those in bin/agentstate.
ENV GLIBC_TUNABLES=glibc.malloc.arena_max=2:glibc.malloc.mmap_threshold=1048576:glibc.malloc.trim_threshold=2097152
ENTRYPOINT ["node", "--max-semi-space-size=32", "--heap-growing-percent=300", "/app/bin/agentstate"]

FROM program AS agentstate-cli
CMD ["--help"]

# Node runs as process 1. It handles SIGTERM and SIGUSR2 and starts no child processes, so it needs no init process.
FROM program AS agentstate-server
EXPOSE 8080 9090 7400
HEALTHCHECK --interval=5s --timeout=4s --start-period=60s --retries=3 CMD ["node", "/app/bin/agentstate", "health"]
CMD ["serve"]
