# Builds the image of 'make image' on any machine with Podman or Docker:
#
#   podman build -t phxsql -f Containerfile .
#
# The builder must be Debian with Go, make and ca-certificates. Nothing else of it enters the image.
ARG BUILDER=docker.io/library/golang:1.27-trixie

FROM ${BUILDER} AS build
WORKDIR /src
COPY . .
RUN make image-root IMAGE_ROOT=/image

# 'make image' reads the instructions after COPY too; see packaging/image.
FROM scratch
COPY --from=build /image/ /
USER 999
WORKDIR /var/lib/phxsql
ENV PATH=/usr/bin HOME=/var/lib/phxsql PHXSQL_ENGINE=/opt/mysql
EXPOSE 3305/tcp 3306/tcp 3307/tcp 3308/tcp 3309/tcp
VOLUME ["/etc/phxsql", "/var/lib/phxsql"]
LABEL org.opencontainers.image.source=https://github.com/phxsql/phxsql
ENTRYPOINT ["/usr/bin/phxsql"]
CMD ["server", "--config", "/etc/phxsql/node.toml"]
