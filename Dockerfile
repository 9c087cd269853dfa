# Steppe for every role; the configuration says which. Build: docker build -t steppe .
# By itself it is a server, and a node that runs programs of the image:
#   docker run --rm --publish 127.0.0.1:4646:4646 --volume steppe:/var/lib/steppe steppe
FROM node:26-bookworm-slim AS manifests
WORKDIR /src
COPY . .
RUN find . -type f ! -name package.json ! -name package-lock.json -delete

FROM node:26-bookworm-slim AS build
WORKDIR /src
# The dependencies are installed again only when a package.json has changed.
COPY --from=manifests /src ./
# npm runs it at each installation, where it has nothing to do.
COPY scripts/assemble.mjs scripts/prepare.mjs ./scripts/
COPY scripts/package/revision.mjs ./scripts/package/
RUN npm ci --no-audit --no-fund --loglevel=error
COPY . .
# The build does not see .git. To record the commit: --build-arg STEPPE_COMMIT=$(git rev-parse HEAD)
ARG STEPPE_COMMIT
RUN mkdir /opt/steppe && node scripts/package/program.mjs /opt/steppe

FROM node:26-bookworm-slim
# A user of its own: nothing in Steppe needs root. Its home is the volume that keeps the state.
RUN groupadd --gid 10001 steppe \
  && useradd --uid 10001 --gid steppe --no-create-home --home-dir /var/lib/steppe steppe \
  && mkdir -p /var/lib/steppe /etc/steppe && chown steppe:steppe /var/lib/steppe
COPY --from=build /opt/steppe /opt/steppe
COPY scripts/package/container.json /etc/steppe/agent.json
RUN ln -s /opt/steppe/bin/steppe /usr/local/bin/steppe
ENV NODE_ENV=production
USER steppe
VOLUME /var/lib/steppe
EXPOSE 4646 4647 4648
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s --retries=3 \
  CMD ["steppe", "agent", "-healthy", "-config=/etc/steppe/agent.json"]
ENTRYPOINT ["steppe"]
CMD ["agent", "-config=/etc/steppe/agent.json"]
