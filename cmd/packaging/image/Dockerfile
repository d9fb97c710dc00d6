# make release puts this file next to the archives that it uses. Each has the static binary, its
# settings, the CA certificates and the user. Nothing is fetched:
#
#     docker build -t raftkv .build/release/image
FROM scratch
# A default here would hide the value that BuildKit sets. Docker's legacy builder sets none.
ARG TARGETARCH
ADD rootfs-${TARGETARCH:-amd64}.tar /
ENV PATH=/usr/bin RAFTKV_CONFIG=/etc/raftkv/raftkv.yaml
USER 65532:65532
WORKDIR /var/lib/raftkv
VOLUME /var/lib/raftkv
EXPOSE 6379 8000 8080
# This asks only whether the node is alive, because Swarm replaces a container that is not healthy.
HEALTHCHECK --interval=10s --timeout=5s --start-period=1m --retries=6 CMD ["/usr/bin/raftkv", "health"]
ENTRYPOINT ["/usr/bin/raftkv"]
